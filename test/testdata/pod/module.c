// This module for Redis has a type of its own, and the command BOX.MAKE KEY. It loads only with the
// argument 7. It needs no header, because it looks up each function of Redis's API by its name.
typedef void *(*function)(void *, void *, void *, void *, void *, void *, void *);
static int (*lookup)(const char *, function *);
static void *box;

static void *call(const char *name, void *args[7]) {
	function f;
	lookup(name, &f);
	return f(args[0], args[1], args[2], args[3], args[4], args[5], args[6]);
}
#define API(name, ...) call("RedisModule_" name, (void *[7]){__VA_ARGS__})
#define N(number) ((void *)(number))

static void *load(void *io) { return API("LoadUnsigned", io); }
static void save(void *io, void *value) { API("SaveUnsigned", io, value); }
static void ignore(void) {}

static int make(void *ctx, void **argv) {
	void *key = API("OpenKey", ctx, argv[1], N(3));
	API("ModuleTypeSetValue", key, box, N(1));
	API("CloseKey", key);
	API("ReplyWithSimpleString", ctx, "OK");
	return 0;
}

int RedisModule_OnLoad(void **ctx, void **argv, int argc) {
	static void *methods[] = {N(1), load, save, ignore, 0, 0, ignore};
	lookup = ctx[0];
	if (argc != 1 || *(char *)API("StringPtrLen", argv[0]) != '7') {
		return 1;
	}
	API("SetModuleAttribs", ctx, "box", N(1), N(1));
	box = API("CreateDataType", ctx, "box-value", N(0), methods);
	API("CreateCommand", ctx, "box.make", make, "write", N(1), N(1), N(1));
	return 0;
}

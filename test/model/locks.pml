/*
 * The rules of client/session/SAFETY.md, for three programs and one lock. doc.go states the
 * bounds. model_test.go defines these names:
 *
 *   LIMIT     the number of holders that the lock allows
 *   PUNCTUAL  0: any step may take any time, so a program may also stop for good.
 *             1: while the store is up, live programs take each step when it is due.
 *   FROZEN    1: programs miss their deadlines
 *   TICKS     the number of ticks in which the fastest clock measures EXPIRY
 *   TTL, LASTS, EXPIRY, INTERVAL, GAP, TAKEOVER   the times of a session, in milliseconds
 */

#define N       3
#define DRIFT   5 /* the largest error of a clock's rate, in percent */
#define each(i) for (i : 0 .. N - 1)

/* Timers count ticks of true time. For t ticks, a clock shows from least(t) to most(t) ms. */
#define most(t)  ((t) * EXPIRY / TICKS)
#define exact(t) (most(t) * 100 / (100 + DRIFT))
#define least(t) (most(t) * (100 - DRIFT) / (100 + DRIFT))

/* A timer stops when its value no longer matters. That makes the number of states finite. */
#define count(timer, matters) timer = timer + (matters)

#define when(cond, action)  if :: (cond) -> action :: else -> skip fi
#define require(cond, text) when(!(cond), printf(text); assert(false))

/* The store. The queue is in the order of the programs' numbers, and so are the tokens. */
bool session[N] = true;
bool entry[N];
bool down;

#define ahead(p) ((p > 0 && entry[0]) + (p > 1 && entry[1]))

/* The programs. */
mtype = { Out, Waiting, Holding, Lost, Leaving };
mtype state[N] = Out;
bool dead[N];
bool polled[N]; /* it has read the sessions that it watches in this tick */
byte beat[N];   /* ticks since it sent its last acknowledged heartbeat */
byte quiet[N];  /* ticks since its last response */
byte lost[N];   /* ticks for which it has been Lost: past its deadline, but without a release */

#define inTime(p) (least(beat[p]) < LASTS)
#define valid(p)  (inTime(p) || FROZEN)
#define stale(p)  (least(lost[p]) >= TTL)

/*
 * Revs are only compared, so the model keeps the results and no numbers. heard(p, q) says that
 * p has had a response whose rev is at least that of q's session file. silence(p, q) counts the
 * ticks since the first such response.
 */
bool heardOf[N * N];
byte silenceOf[N * N];
bool misled[N]; /* it has noted a rev that the store has undone */
#define heard(p, q)   heardOf[p * N + q]
#define silence(p, q) silenceOf[p * N + q]
#define forget(p, q)  heard(p, q) = false; silence(p, q) = 0

#define mayExpire(p, q)  (most(silence(p, q)) >= EXPIRY)
#define mustExpire(p, q) (least(silence(p, q)) >= EXPIRY)

/* A waiter watches the entry directly ahead. The first waiter watches all holders. */
#define blocked(p)    (state[p] == Waiting && ahead(p) >= LIMIT)
#define suspect(p, q) (ahead(q) == ahead(p) - 1 || ahead(p) == LIMIT)
#define watches(p, q) (blocked(p) && q < p && entry[q] && suspect(p, q))

/* Safety must not depend on that choice: sweeps and other clients watch other sessions. */
#define judges(p, q) (q < p)

/* The network. A call completes in one step, unless it is the one that is Late. */
mtype = { Heartbeat, Read, Await, Expire };
typedef Call {
	mtype op;        /* 0 if there is no call */
	byte owner;      /* of the session that Expire deletes; otherwise the caller */
	byte age;        /* ticks since a Heartbeat was sent */
	bool applied;
	bool undone;     /* the store has undone the rev of the response */
	bool current[N]; /* its rev is at least that of this session file */
};
Call calls[2];
#define Prompt calls[0]
#define Late   calls[1]

#define awaits(p) (Late.op == Await && Late.owner == p)

/* Only the checks use these. */
bool overtaken[N]; /* a higher token has acquired the mutex */
byte waited[N];    /* ticks for which only dead programs and stale locks have stood in its way */

#define holds(p)    (state[p] == Holding)
#define writes(p)   (holds(p) && entry[p]) /* the store accepts its token */
#define live(p)     (entry[p] && !dead[p] && !stale(p))
#define deserves(p) (state[p] == Waiting && (p > 0 && live(0)) + (p > 1 && live(1)) < LIMIT)

byte i = N, j = N; /* for loops; N between the steps, so they add no states */

inline drop(c) {
	c.op = 0;
	c.owner = 0;
	c.age = 0;
	each(i) { c.current[i] = false };
	c.undone = false;
	c.applied = false
}

/* A punctual program would repeat a failed call at once, and so stop the time. */
inline fail(c) {
	require(!PUNCTUAL, "violated: takeover\n");
	drop(c)
}

inline send(c, operation, p) {
	c.op = operation;
	c.owner = p;
	c.current[p] = (operation == Expire)
}

/* apply is the store. A call whose condition fails has no effect. */
inline apply(c) {
	if
	:: c.op == Heartbeat && session[c.owner] ->
		/* The file's new rev is above all others, except undone ones. */
		each(i) { when(!misled[i], forget(i, c.owner)) };
		Late.current[c.owner] = false;
		each(i) { c.current[i] = (i < c.owner && session[i]) }
	:: c.op == Read ->
		each(i) { c.current[i] = (i < c.owner && session[i]) }
	:: c.op == Await && ahead(c.owner) < LIMIT && entry[c.owner] && session[c.owner] ->
		require(!overtaken[c.owner], "violated: tokens rise\n")
	:: c.op == Expire && c.current[c.owner] ->
		require(dead[c.owner] || !PUNCTUAL, "violated: sessions survive\n");
		session[c.owner] = false;
		each(j) { forget(j, c.owner) };
		drop(c)
	:: else -> fail(c)
	fi;
	c.applied = (c.op != 0)
}

inline note(c) {
	quiet[c.owner] = 0;
	when(c.undone, misled[c.owner] = true);
	each(i) { when(c.current[i], heard(c.owner, i) = true) }
}

inline acquire(p) {
	state[p] = Holding;
	waited[p] = 0;
	require(holds(0) + holds(1) + holds(2) <= LIMIT || FROZEN, "violated: exclusion\n");
	require(writes(0) + writes(1) + writes(2) <= LIMIT, "violated: fencing\n");
	require(!overtaken[p] || FROZEN, "violated: tokens rise\n");
	each(i) { when(LIMIT == 1 && i < p && state[i] == Waiting, overtaken[i] = true) }
}

inline receive(c) {
	if
	:: c.op == Heartbeat ->
		when(c.age < beat[c.owner], beat[c.owner] = c.age);
		note(c)
	:: c.op == Read -> note(c)
	:: c.op == Await && valid(c.owner) -> acquire(c.owner)
	:: !c.op -> skip
	:: else -> fail(c)
	fi;
	drop(c)
}

/* stop ends a call of Acquire, or the work under the lock. */
inline stop(p) {
	state[p] = Leaving;
	lost[p] = 0;
	overtaken[p] = false;
	when(awaits(p), drop(Late))
}

#define up(p) (!dead[p] && !down)

/* A program enters only if that keeps the queue in the order of the numbers. */
#define last(p) ((p > 0 || state[1] == Out) && (p > 1 || state[2] == Out))

/* Time stands still while a punctual program is busy. Each tick is a time to read. */
#define beatDue(p)      (session[p] && most(beat[p]) >= INTERVAL)
#define readDue(p)      (blocked(p) && !polled[p])
#define awaitDue(p)     (state[p] == Waiting && !blocked(p) && inTime(p))
#define removeDue(p, q) (watches(p, q) && (!session[q] || mustExpire(p, q)))
#define busy(p) \
	(up(p) && (stale(p) || beatDue(p) || readDue(p) || awaitDue(p) || removeDue(p, 0) || removeDue(p, 1)))

/* The choices of a program that makes a call: it is prompt, or late. */
#define call(cond, operation, p) \
	d_step { up(me) && (cond) -> \
		when(PUNCTUAL && operation == Read, polled[me] = true); \
		send(Prompt, operation, p); apply(Prompt); receive(Prompt) } \
	:: d_step { !PUNCTUAL && !Late.op && (cond) -> send(Late, operation, p) }

#define me _pid
#define remove(q) d_step { up(me) && judges(me, q) && entry[q] && !session[q] -> entry[q] = false }

active [N] proctype program() {
	do
	/* Safety needs no heartbeats of the last program, and no reads of the first: see judges. */
	:: call((PUNCTUAL -> beatDue(me) : me < N - 1), Heartbeat, me)
	:: call((PUNCTUAL -> readDue(me) : me > 0), Read, me)
	:: call((PUNCTUAL -> awaitDue(me) : state[me] == Waiting && !awaits(me)), Await, me)
	:: call(judges(me, 0) && mayExpire(me, 0), Expire, 0)
	:: call(judges(me, 1) && mayExpire(me, 1), Expire, 1)

	/* These writes need no call: a late one is the same as one that is sent later. */
	:: remove(0)
	:: remove(1)
	:: d_step { up(me) && state[me] == Out && session[me] && last(me) ->
		each(i) { when(i > me, waited[i] = 0) };
		entry[me] = true;
		state[me] = Waiting
	}
	:: d_step { up(me) && state[me] == Leaving -> entry[me] = false; state[me] = Out }

	/* It may release a lost lock at any time. A punctual session must delete a stale entry. */
	:: d_step { up(me) && state[me] == Lost -> entry[me] = false; lost[me] = 0; state[me] = Out }

	/* It releases the lock or gives up, or it dies. */
	:: d_step { state[me] == Waiting || holds(me) -> stop(me) }
	:: d_step { PUNCTUAL && !dead[me] && me < N - 1 ->
		each(i) { when(i > me && stale(me), waited[i] = 0) }; /* the bound counts from a death */
		stop(me);
		each(i) { forget(me, i) };
		beat[me] = TICKS;
		quiet[me] = 0;
		polled[me] = false;
		dead[me] = true
	}
	od
}

/* At a failover, a program drops its notes, and makes none for a call from before. */
inline failover(p) {
	each(i) { forget(p, i) }; misled[p] = false;
	when(Late.undone && Late.owner == p, each(i) { Late.current[i] = false }; Late.undone = false)
}

active proctype cluster() {
	do
	:: d_step { Late.op && !Late.applied -> apply(Late) }
	:: d_step { Late.applied -> receive(Late) }
	:: d_step { Late.op -> drop(Late) }

	/* All nodes return to disk images. These lack some revs, but none of the lock's files. */
	:: d_step { !PUNCTUAL ->
		Late.undone = Late.applied;
		each(j) { misled[j] = true; failover(j) };
		skip /* spin lets no loop end a d_step */
	}
	od
}

inline tick(p) {
	/* Nobody ends the last program's session, so safety can't depend on its deadline. */
	count(beat[p], inTime(p) && (PUNCTUAL || p < N - 1));
	count(lost[p], state[p] == Lost && !stale(p));
	when(holds(p) && !valid(p), state[p] = (PUNCTUAL && p < N - 1 -> Lost : Leaving));
	polled[p] = false;

	/* A gap only puts off an expiry, and programs that aren't punctual may do that anyway. */
	count(quiet[p], PUNCTUAL && p > 0 && !dead[p] && exact(quiet[p]) <= GAP);
	each(i) {
		count(silence(p, i), heard(p, i) && !(PUNCTUAL -> mustExpire(p, i) : mayExpire(p, i)));
		when(exact(quiet[p]) > GAP, forget(p, i))
	};

	/* A waiter that gives up and returns within a tick is still waiting. */
	if
	:: PUNCTUAL && up(p) && deserves(p) ->
		require(exact(waited[p]) < TAKEOVER, "violated: takeover\n");
		waited[p]++
	:: else -> waited[p] = 0
	fi
}

/* advance begins the next tick, during which the store is up or down. */
#define advance(outage) \
	each(j) { tick(j) }; \
	count(Late.age, Late.op == Heartbeat && least(Late.age) < LASTS); \
	down = outage

#define idle (!busy(0) && !busy(1) && !busy(2))

active proctype time() {
	do
	:: d_step { !PUNCTUAL || idle -> advance(false) }
	:: d_step { PUNCTUAL && idle -> advance(true) }
	od
}

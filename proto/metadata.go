package doozerpb

// CanWaitHeader is a key in the metadata of a Do stream. With it, a client declares
// that it comes back later if a busy node rejects the stream with OVERLOADED.
const CanWaitHeader = "doozer-can-wait"

package quota

// AllowanceBytes is the size of an Allowance. It is a third of what a connection costs anyway.
const AllowanceBytes = 32 << 10

// Allowance is room that belongs to one connection. A message that fits into it goes there if the
// shared room is taken. So it waits only for its own client, however many others read slowly.
type Allowance struct {
	room       *budget
	beforeWait func() error
}

// NewAllowance returns an unused Allowance. beforeWait, if not nil, is called before a larger
// message waits for the shared room. If it returns an error, the wait fails with that error.
func NewAllowance(beforeWait func() error) *Allowance {
	return &Allowance{room: newBudget(AllowanceBytes, nil), beforeWait: beforeWait}
}

// NewReservation is like sh.NewReservation, for a call on the connection of a.
func (a *Allowance) NewReservation(sh *Share) *Reservation {
	r := sh.NewReservation()
	if r != nil {
		r.allowance = a
	}
	return r
}

// covers reports whether a message of n bytes may use a, which may be nil.
func (a *Allowance) covers(n int) bool { return a != nil && n <= AllowanceBytes }

// InAllowance reports whether the bytes of r are part of its Allowance. Its message must then
// not be shared with another connection, whose client would keep them.
func (r *Reservation) InAllowance() bool {
	return r != nil && r.allowance != nil && r.bytes > 0 && r.budget == r.allowance.room
}

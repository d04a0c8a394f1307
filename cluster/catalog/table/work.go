package table

// Work is what one command or query has read and written in the large tables.
//
// Cached rows are not counted, so the work of a command does not depend on batches or restarts. All voters count the
// same, and a rule may therefore stop when the budget is exhausted.
//
// This makes the lookups of a rule part of the format. Where a rule runs several checks and then takes the first
// refusal with cmp.Or, skipping the later checks would change the work, and could need a version gate.
type Work struct {
	Rows  int // lookups, seeks, writes, and rows that a scan has passed
	Bytes int // of their keys and values
}

// The budget of one command or query. It is part of the format.
const (
	BudgetRows  = 20_000
	BudgetBytes = 4 << 20
)

// The limit of a change that cannot be divided: 3.75 budgets. With the rest of its entry, it stays within four.
const (
	atomicRows  = BudgetRows * 15 / 4
	atomicBytes = BudgetBytes * 15 / 4
)

// Plus returns the sum.
func (w Work) Plus(o Work) Work { return Work{w.Rows + o.Rows, w.Bytes + o.Bytes} }

// Times returns a multiple.
func (w Work) Times(n int) Work { return Work{w.Rows * n, w.Bytes * n} }

// InRows returns the work as one number, for which a budget of bytes equals a budget of rows.
func (w Work) InRows() uint64 { return uint64(max(w.Rows, w.Bytes/(BudgetBytes/BudgetRows))) }

// Affords reports whether an atomic change stays within its limit if it does that much more work.
func (c *State) Affords(more Work) bool {
	c.forecast = c.work.Plus(more)
	return c.forecast.Rows <= atomicRows && c.forecast.Bytes <= atomicBytes
}

// ExpectedWork returns the total that the last call of Affords has checked.
func (c *State) ExpectedWork() Work { return c.forecast }

// Exhausted reports whether the current command or query has used its budget. A loop that can be continued later
// completes at least one step, and then stops.
func (c *State) Exhausted() bool { return c.work.Rows >= BudgetRows || c.work.Bytes >= BudgetBytes }

// BeginWork starts the budget of a command or query.
func (c *State) BeginWork() {
	c.work = Work{}
	c.forecast = Work{}
}

// OutsideBudget calls fn without counting its work. It is for a few lookups that accompany a row that is counted, and
// that must not lower the limits of atomic changes.
func (c *State) OutsideBudget(fn func()) {
	before := c.work
	fn()
	c.work = before
}

// Work returns the work since BeginWork.
func (c *State) Work() Work { return c.work }

func (c *State) count(key, value string) {
	if classOf(key) == large {
		c.work.Rows++
		c.work.Bytes += len(key) + len(value)
	}
}

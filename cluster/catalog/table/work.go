package table

// Work is what one command or query has read and written in the large tables.
//
// Cached rows are not counted, so the work of a command does not depend on batches or restarts. All voters count the
// same, and a rule may therefore stop when the budget is exhausted.
type Work struct {
	Rows  int // lookups, seeks, writes, and rows that a scan has passed
	Bytes int // of their keys and values
}

// The budget of one command or query. It is part of the format.
const (
	BudgetRows  = 20_000
	BudgetBytes = 4 << 20
)

// Exhausted reports whether the current command or query has used its budget. A loop that can be continued later
// completes at least one step, and then stops.
func (c *State) Exhausted() bool { return c.work.Rows >= BudgetRows || c.work.Bytes >= BudgetBytes }

// BeginWork starts the budget of a command or query.
func (c *State) BeginWork() { c.work = Work{} }

// Work returns the work since BeginWork.
func (c *State) Work() Work { return c.work }

func (c *State) count(key, value string) {
	if classOf(key) == large {
		c.work.Rows++
		c.work.Bytes += len(key) + len(value)
	}
}

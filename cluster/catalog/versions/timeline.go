package versions

import (
	"math"
	"slices"
	"time"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/model"
	"tiercel/messages"
)

const (
	// maxDowntime is the longest pause between two spans that is taken for downtime, and not for a step of the clock.
	maxDowntime = 24 * 3600 * 1_000_000
	// reachPerStep limits the search for the other end of a wrong period to a multiple of the step back. Otherwise a
	// step of two seconds would be paired with a restart of months ago, and all moments in between be refused.
	reachPerStep = 1_000
)

// stampAt returns the stamp for a List.at_unix_us, at most the newest one. earlier is the tenant's ended spans. It
// returns conflict if a wrong clock leaves open which changes came before that time.
func stampAt(clock *messages.VersionClock, earlier []*namespace.Span, at int64) (uint64, error) {
	// Neither needs the clock: a negative value is a stamp from an earlier page, and the greatest one means "now".
	if at < 0 || at == math.MaxInt64 {
		return min(uint64(at&math.MaxInt64), clock.NewestStamp), nil
	}
	era := len(clock.EraStarts)
	// before is true if no span covers or precedes the time.
	before := true
	if clock.Span != nil {
		line := timeline(append(slices.Clip(earlier), clock.Span))
		i, doubt := line.find(at)
		// No further era can begin, so a step back during the last one would have left no trace in the stamps.
		if era == namespace.MaxEras && at >= namespace.TimeOf(clock.EraStarts[era-1]) {
			doubt = &period{namespace.TimeOf(clock.EraStarts[era-1]), namespace.MaxStampMicros}
		}
		if doubt != nil {
			return 0, doubt.refusal()
		}
		era = namespace.EraOf(line[max(i, 0)].First)
		before = i < 0
	}
	// Before the first span only the starts of eras are known. A time that was shown twice means the later moment.
	for before && era > 0 && namespace.StampOf(era, at) < clock.EraStarts[era-1] {
		era--
	}
	return min(namespace.StampOf(era, at), clock.NewestStamp), nil
}

// period is the times between two others, in unix microseconds.
type period struct{ from, to int64 }

func (p period) has(at int64) bool { return p.from < at && at < p.to }

func (p period) refusal() error {
	text := func(at int64) string { return messages.StampTime(namespace.StampOf(0, at)).Format(time.RFC3339Nano) }
	return model.Errorf(model.CodeConflict, "list",
		"the master's clock jumped, or the cluster was down for over a day, so times between %s and %s name no "+
			"certain moment; ask for a time outside of this period, for \"now\", or for single versions",
		text(p.from), text(p.to))
}

// timeline is all spans of a tenant, in the order of the log.
type timeline []*namespace.Span

func (l timeline) first(i int) int64 { return namespace.TimeOf(l[i].First) }
func (l timeline) last(i int) int64  { return namespace.TimeOf(l[i].Last) }

// step returns how far the clock moved from the end of span i-1 to the start of span i.
func (l timeline) step(i int) int64 { return l.first(i) - l.last(i-1) }

// find returns the span in which or after which a time lies, or -1 for a time before the first span. If that is not
// certain, it returns the period that is in doubt.
func (l timeline) find(at int64) (int, *period) {
	doubts, jumps := l.wrongPeriods()
	for _, doubt := range doubts {
		if doubt.has(at) {
			return 0, &doubt
		}
	}
	var shown, passed []int // the spans that have shown the time, and those after which the clock passed over it
	if at < l.first(0) {
		passed = append(passed, -1)
	}
	doubt := period{0, namespace.MaxStampMicros}
	for i := range l {
		end := l.last(i)
		next := int64(math.MaxInt64)
		if i+1 < len(l) {
			next = l.first(i + 1)
		}
		// The clock is read at least every MaxSilence. The margin is added to the newest span, and wherever it could
		// reveal that the clock has shown the time twice.
		if i+1 == len(l) || len(shown) > 0 { // the span may have gone on after its last reading
			end = max(end, min(end+namespace.MaxSilence, next))
		}
		switch {
		case at < l.first(i):
		case at <= end:
			shown = append(shown, i)
			doubt = period{max(doubt.from, l.first(i)), min(doubt.to, end)}
		case at < next && !jumps[i+1]:
			passed = append(passed, i)
			doubt = period{max(doubt.from, end), min(doubt.to, next)}
		}
	}
	switch {
	case len(shown) == 1:
		return shown[0], nil
	// The time lies between two spans. If downtime explains that, nothing has changed since the earlier one.
	case len(shown) == 0 && len(passed) == 1:
		// Before the first span and after the newest one, there is no step to judge.
		if i := passed[0]; i < 0 || i+1 == len(l) || l.step(i+1) <= maxDowntime {
			return i, nil
		}
	}
	return 0, &doubt
}

// wrongPeriods returns the periods in which the clock may have been wrong, and the spans that began with a jump forward
// and not after downtime. A step back either ends a period in which the clock was ahead, or begins one in which it is
// behind. The log cannot tell which, so both are in doubt.
func (l timeline) wrongPeriods() (doubts []period, jumps map[int]bool) {
	jumps = map[int]bool{}
	newest := len(l) - 1
	for i := 1; i <= newest; i++ {
		if l.step(i) >= 0 {
			continue
		}
		ahead := period{l.first(i) - namespace.MaxSilence, l.first(i)}
		behind := period{l.last(i - 1), l.last(i-1) + namespace.MaxSilence}
		began := l.otherEnd(i, -1)
		ended := l.otherEnd(i, +1)
		if began > 0 {
			ahead.from = l.last(began - 1)
			jumps[began] = true
		}
		if ended > 0 {
			behind.to = l.first(ended)
		} else if l.last(newest) <= behind.from { // it may still be behind
			behind.to = math.MaxInt64
		}
		if ended > 0 && began == 0 { // it was behind, so the times that it showed are wrong, too
			doubts = append(doubts, period{l.first(i) - 1, l.last(ended-1) + 1})
			jumps[ended] = true
		}
		doubts = append(doubts, ahead, behind)
	}
	return doubts, jumps
}

// otherEnd returns the nearest span in a direction at whose start the steps forward make up for the step back before
// span i, or 0.
func (l timeline) otherEnd(i, direction int) int {
	sum := l.step(i)
	run := int64(0)
	for j := i + direction; j > 0 && j < len(l); j += direction {
		between := min(j, j-direction)
		run += l.last(between) - l.first(between)
		if run/reachPerStep > -l.step(i) {
			break
		}
		sum += l.step(j)
		if sum >= 0 {
			return j
		}
	}
	return 0
}

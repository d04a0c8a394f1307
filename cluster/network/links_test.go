package network

import (
	"testing"
	"time"

	"github.com/stretchr/testify/assert"

	"tiercel/messages"
)

const mbit = 1 << 17

// condition is the state of the link into c, for which the transfers of a wait. Rates are in Mbit/s.
type condition struct {
	seconds                  int
	test, traffic, reference uint64
	cut                      bool
}

func TestSlowLinks_JudgeByComparison(t *testing.T) {
	slow, fast := condition{5, 0, 2, 90, false}, condition{15, 90, 1, 90, false}
	adopted := map[string][]*messages.SlowLink{"the other direction is slow": {{Host: "c", Outbound: true}}}
	for _, tc := range []struct {
		name       string
		conditions []condition
		slow       bool
		mostTests  int
	}{
		{"a trickle", []condition{slow}, true, 2},
		{"one slow test", []condition{{3, 0, 2, 90, false}, fast}, false, 3},
		{"a full link is not tested", []condition{{60, 0, 95, 90, false}}, false, 0},
		{"nor while its report lags", []condition{{2, 0, 1, 90, false}, {9, 0, 95, 90, false}}, false, 0},
		{"a test gets a share of a busy link", []condition{{60, 0, 15, 20, false}}, false, 6},
		{"all links are slow", []condition{{300, 0, 1, 5, false}}, false, 9},
		{"a cut", []condition{{60, 0, 1, 90, true}}, false, 6},
		{"the traffic is not known", []condition{{60, 0, 0, 90, false}}, false, 0},
		{"a busy reference ends no verdict", []condition{slow, {60, 5, 2, 9, false}}, true, 8},
		{"the other direction is slow", []condition{{17, 0, 2, 90, false}, {1, 90, 1, 90, false}}, true, 1},
		{"a recovery", []condition{slow, fast}, false, 6},
		{"a relapse takes longer", []condition{slow, fast, slow, slow, slow, fast}, true, 14},
	} {
		t.Run(tc.name, func(t *testing.T) {
			s, now, tests := NewSlowLinks(), time.Unix(1, 0), 0
			s.Adopt(adopted[tc.name], now)
			for _, c := range tc.conditions {
				workers := []Endpoint{
					{Node: "a", Host: "a"}, {Node: "b", Host: "b"},
					{Node: "c", Host: "c", In: c.traffic * mbit, Out: 1},
				}
				for range c.seconds {
					now = now.Add(time.Second)
					s.Report(&messages.NetworkReport{Node: "a", Waiting: []string{"c"}}, now)
					for _, order := range s.Next(workers, now) {
						r := &messages.TestLinkReply{Number: order.Number, BytesPerSecond: c.reference * mbit}
						if r.Reached = true; order.To == "c" {
							r.Reached, r.BytesPerSecond, tests = !c.cut, c.test*mbit, tests+1
						}
						s.Tested(r, workers, now)
					}
				}
			}
			assert.Equal(t, tc.slow, s.Verdict("c") != nil)
			assert.LessOrEqual(t, tests, tc.mostTests)
		})
	}
}

package simtest

import (
	"fmt"
	"math"
	"math/rand/v2"
	"testing"

	"github.com/anishathalye/porcupine"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
)

// Writes that were sent at the same time: only their place in the burst orders them.
func TestCheckLinear_WritesOfOneBurstTakeEffectInTheOrderInWhichTheyWereSent(t *testing.T) {
	put := func(value string, place int, out output) operation {
		return operation{
			in: input{kind: opPut, value: value, burst: burst{number: 1, place: place}}, out: out, call: 1, ret: 9,
		}
	}
	reads := func(value string, version uint64, at int64) operation {
		return operation{
			client: 1, in: input{kind: opGet}, out: output{present: value != "", value: value, version: version},
			call: at, ret: at + 1,
		}
	}
	unknown := output{unknown: true}
	for name, c := range map[string]struct {
		history []operation
		ok      bool
	}{
		"in order": {[]operation{
			put("a", 0, output{version: 5, created: true}), put("b", 1, output{version: 6}),
		}, true},
		"the other way round": {[]operation{
			put("a", 0, output{version: 6}), put("b", 1, output{version: 5, created: true}),
		}, false},
		"one that was not heard of, and did happen": {[]operation{
			put("a", 0, unknown), put("b", 1, output{version: 6}), reads("b", 6, 20),
		}, true},
		"one that was not heard of, and did not": {[]operation{
			put("a", 0, unknown), put("b", 1, output{version: 6, created: true}), reads("b", 6, 20),
		}, true},
		"one that came later than those behind it": {[]operation{
			put("a", 0, unknown), put("b", 1, output{version: 6, created: true}), reads("a", 7, 20),
		}, false},
		"the last was not heard of, and came late": {[]operation{
			put("a", 0, output{version: 5, created: true}), put("b", 1, unknown), reads("a", 5, 20), reads("b", 7, 30),
		}, true},
		"of two bursts": {[]operation{
			put("a", 1, unknown),
			{in: input{kind: opPut, value: "b", burst: burst{number: 2}}, out: output{version: 6, created: true},
				call: 10, ret: 11},
			reads("a", 7, 20),
		}, true},
	} {
		assert.Equal(t, c.ok, len(checkLinear(c.history)) == 0, name)
	}
}

// A search through the subsets of these 72 writes would never end.
func TestCheckLinear_DecidesWithManyWritesThatWereNotAnswered(t *testing.T) {
	var history []operation
	add := func(in input, out output) {
		at := int64(2 * len(history))
		history = append(history, operation{in: in, out: out, call: at, ret: at + 1})
	}
	for i := range 72 {
		in := input{kind: opPut, path: i / 6 % 2, value: fmt.Sprint("lost ", i)}
		if i < 24 {
			in.burst = burst{number: 1 + i/6, place: i % 6}
		}
		add(in, output{unknown: true})
	}
	for i := range 8 { // each finds a file, which one of those writes has made
		add(input{kind: opDelete, path: i % 2}, output{version: uint64(10 + 2*i)})
	}
	add(input{kind: opPut, value: "old"}, output{version: 50, created: true})
	add(input{kind: opPut, value: "new"}, output{version: 51})
	add(input{kind: opGet}, output{present: true, value: "lost 60", version: 52})
	assert.Empty(t, checkLinear(history))
	add(input{kind: opGet}, output{present: true, value: "old", version: 50})
	assert.Len(t, checkLinear(history), 1, "a stale read")
}

func TestCheckLinear_AgreesWithASearchThroughAllOrders(t *testing.T) {
	verdicts := make(map[bool]int)
	for seed := range uint64(4000) {
		history := randomHistory(rand.New(rand.NewPCG(seed, 1)))
		want := someOrderExplains(history)
		require.Equal(t, want, len(checkLinear(history)) == 0, "seed %d:\n%s", seed, formatHistory(history))
		verdicts[want]++
	}
	assert.Greater(t, min(verdicts[true], verdicts[false]), 1000, "%v", verdicts)
}

// randomHistory plays operations on two registers that now and then forget a write or break an order.
func randomHistory(r *rand.Rand) (history []operation) {
	var state pair
	for i := range 10 {
		in := input{kind: []opKind{opPut, opPut, opGet, opGet, opDelete, opMove}[r.IntN(6)], path: r.IntN(2)}
		in.to = 1 - in.path
		old, next, out := state[in.path], state, output{version: uint64(10*i + 1 + r.IntN(14))}
		if in.kind == opPut {
			in.value, in.mustNotExist = fmt.Sprint("v", i), r.IntN(4) == 0
		}
		switch {
		case in.kind == opGet:
			out = output{present: old.present, value: old.value, version: old.version}
		case in.mustNotExist && old.present:
			out = output{code: string(model.CodePreconditionFailed)}
		case in.kind == opPut:
			out.created, next[in.path] = !old.present, register{true, in.value, out.version}
		case !old.present:
			out = output{code: string(model.CodeNotFound)}
		case in.kind == opDelete:
			next[in.path] = register{}
		default:
			next[in.path], next[in.to] = register{}, register{true, old.value, out.version}
		}
		if r.IntN(4) != 0 {
			state = next
		}
		if in.kind != opGet && r.IntN(3) == 0 {
			in.burst = burst{number: 1 + in.path, place: i + 10*r.IntN(2)}
		}
		if in.kind != opGet && r.IntN(5) < 2 {
			out = output{unknown: true}
		}
		history = append(history, operation{in: in, out: out, call: int64(i - r.IntN(2)), ret: int64(i + r.IntN(2))})
	}
	return history
}

// someOrderExplains lets porcupine try the orders of a history that has at most one burst for each path.
func someOrderExplains(history []operation) bool {
	type object struct {
		pair    pair
		place   [2]int // of the last write of the path's burst
		version uint64 // of the last acknowledged write
	}
	registers := porcupine.NondeterministicModel{
		Init: func() []any { return []any{object{}} },
		Step: func(state, op, _ any) (next []any) {
			s, o := state.(object), op.(operation)
			if o.out.unknown {
				next = append(next, s)
			}
			inOrder := true
			if o.in.burst.number != 0 {
				inOrder, s.place[o.in.path] = s.place[o.in.path] <= o.in.burst.place, o.in.burst.place
			}
			if o.in.kind != opGet && o.out.version != 0 {
				inOrder, s.version = inOrder && s.version <= o.out.version, o.out.version
			}
			if inOrder {
				for _, s.pair = range step1(s.pair, o.in, o.out) {
					next = append(next, s)
				}
			}
			return next
		},
		Equal: func(a, b any) bool { return a == b },
	}
	var ops []porcupine.Operation
	for _, o := range history {
		if o.out.unknown {
			o.ret = math.MaxInt64
		}
		ops = append(ops, porcupine.Operation{Input: o, Call: o.call, Return: o.ret})
	}
	return porcupine.CheckOperations(registers.ToModel(), ops)
}

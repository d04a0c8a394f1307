package catalog_test

import (
	"fmt"
	"maps"
	"math/rand/v2"
	"runtime/debug"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/reflect/protoreflect"

	"tiercel/cluster/catalog"
	"tiercel/cluster/catalog/storage"
	"tiercel/cluster/model"
	"tiercel/cluster/proposal"
	"tiercel/cluster/upgrade"
	"tiercel/messages"
	"tiercel/messages/messagetest"
)

// The fuzzer checks that no command that the master admits can stop a voter. Random bytes would fail the first check
// of every rule. So it replays a history of valid commands, and before each of them it proposes mutants of it, and
// commands of any kind that are built from the values of that history.
const (
	fuzzHistories = 32 // seeds of playSites
	fuzzGap       = 6  // free log indexes before each command of a history. Ids are indexes, so these must not shift
	fuzzWindow    = 40 // commands between two checkpoints of a history
)

// loggedCommand is a command with its log index.
type loggedCommand struct {
	index uint64
	cmd   *messages.Command
}

// record applies a command and adds it to the log of the site.
func (s *randomSite) record(cmd *messages.Command) *messages.CommandResult {
	res, err := s.c.Apply(s.index+1, cmd)
	require.NoError(s.t, err)
	s.log = append(s.log, loggedCommand{s.index + 1, cmd})
	s.index += 1 + fuzzGap
	return res
}

// history is a log at one cluster version.
type history struct {
	version     uint32
	log         []loggedCommand
	checkpoints []*memIndex // before every fuzzWindow-th command
	mutator     *messagetest.Mutator
	records     map[storage.Record]*messages.Extent // that its commands name
	accepted    map[string]bool                     // by kindOf
}

var (
	recordedLogs = map[uint64][]loggedCommand{}
	histories    = map[[2]uint64]*history{}
)

func historyOf(t *testing.T, seed uint64, version uint32) *history {
	if h := histories[[2]uint64{seed, uint64(version)}]; h != nil {
		return h
	}
	if recordedLogs[seed] == nil {
		recordedLogs[seed] = playSites(t, seed, nil)
	}
	h := &history{version: version, log: recordedLogs[seed], mutator: messagetest.NewMutator()}
	v := h.voter(newMemIndex())
	for i, e := range h.log {
		if i%fuzzWindow == 0 {
			h.checkpoints = append(h.checkpoints, v.ix.clone())
		}
		h.mutator.Learn(e.cmd)
		require.NoError(t, v.propose(e.index, proto.CloneOf(e.cmd)))
	}
	h.records, h.accepted = v.records, v.accepted
	require.Equal(t, version, v.c.Cluster().ClusterVersion)
	histories[[2]uint64{seed, uint64(version)}] = h
	return h
}

func (m *memIndex) clone() *memIndex {
	return &memIndex{keys: slices.Clone(m.keys), rows: maps.Clone(m.rows)}
}

// fuzzedVoter is a catalog behind the checks of the master.
type fuzzedVoter struct {
	version  uint32
	ix       *memIndex
	c        *catalog.Catalog
	records  map[storage.Record]*messages.Extent
	thorough bool              // it checks the whole state after each command
	applied  map[uint64]string // the kindOf each command, by index
	accepted map[string]bool   // by kindOf
}

func (h *history) voter(ix *memIndex) *fuzzedVoter {
	v := &fuzzedVoter{
		version: h.version, ix: ix, c: catalog.New(ix), records: map[storage.Record]*messages.Extent{},
		applied: map[uint64]string{}, accepted: map[string]bool{},
	}
	maps.Copy(v.records, h.records)
	return v
}

// stateFacts corrects the fields that no client can influence. The master takes versions and hashes from its own
// program and state, and a voter is meant to stop if it disagrees. An extent describes a record on a disk, which has
// one body and one encoding. Volumes are placed on registered workers.
func (v *fuzzedVoter) stateFacts(cmd *messages.Command) {
	if m := cmd.GetCreateVolume(); m != nil {
		nodes, _ := v.c.Workers()
		m.Members = slices.DeleteFunc(m.Members, func(disk string) bool {
			return !slices.Contains(nodes, messages.NodeOf(disk))
		})
	}
	for _, e := range slices.Concat(cmd.GetPutFile().GetExtents(), cmd.GetStageExtents().GetExtents(), cmd.MovedTo()) {
		if first := v.records[storage.RecordAt(e)]; first != nil && e != nil {
			e.BodyBytes, e.Encoding = first.BodyBytes, first.Encoding
		} else {
			v.records[storage.RecordAt(e)] = e
		}
	}
	if m := cmd.GetBootstrap(); m != nil {
		m.ClusterVersion = v.version
	}
	if m := cmd.GetRaiseVersion(); m != nil {
		m.Version = min(m.Version, v.version)
	}
	if m := cmd.GetCheckStateHash(); len(m.GetHash()) == len(v.c.StateHash()) {
		m.AtIndex, m.Hash = v.c.Applied(), v.c.StateHash()
	}
}

// propose applies a command if the master admits it. It returns an error if that harms the voter.
func (v *fuzzedVoter) propose(index uint64, cmd *messages.Command) (err error) {
	v.stateFacts(cmd)
	entry, refused := proposal.Admit(cmd, proposal.Terms{Version: v.version, Added: upgrade.Added, FromMaster: true})
	if refused != nil {
		return nil
	}
	defer func() {
		if r := recover(); r != nil {
			err = fmt.Errorf("panic: %v\n%s", r, debug.Stack())
		}
		if err != nil {
			err = fmt.Errorf("%w\nentry %d: %.3000v", err, index, cmd)
		}
	}()
	logged, err := (&messages.LogEntry{Index: index, Data: entry.Data}).Command()
	if err != nil {
		return err
	}
	v.ix.undo = map[string]storedValue{}
	res, err := v.c.Apply(index, logged)
	if err != nil {
		return err
	}
	v.applied[index] = kindOf(cmd)
	if res.GetCode() == "" {
		v.accepted[kindOf(cmd)] = true
	}
	if err := v.checkOutput(logged, res); err != nil || !v.thorough {
		return err
	}
	return v.checkState()
}

// checkOutput checks that the result and the rows of a command can travel to other nodes and clusters.
func (v *fuzzedVoter) checkOutput(cmd *messages.Command, res *messages.CommandResult) error {
	_, staysOnMaster := catalog.Proposer(cmd)
	data, err := proto.Marshal(res)
	if err != nil || res == nil || (len(data) > maxResultBytes && !staysOnMaster) {
		return fmt.Errorf("the result of %d bytes cannot be sent: %v: %.300v", len(data), err, res)
	}
	if err := messages.FromOutside.Decode(data, &messages.CommandResult{}); err != nil {
		return fmt.Errorf("the result cannot be decoded: %w", err)
	}
	for key := range v.ix.undo {
		value := v.ix.rows[key]
		if len(key)+len(value) > maxRowBytes {
			return fmt.Errorf("row %.200q has %d bytes", key, len(key)+len(value))
		}
		if kind := rowTypes[key[0]]; kind != nil {
			if _, err := messages.FromOutside.Measure([]byte(value), kind); err != nil {
				return fmt.Errorf("row %.200q cannot be decoded: %w", key, err)
			}
		}
	}
	return nil
}

const (
	maxResultBytes = 64 << 10 // a result shares its message with others
	maxRowBytes    = 1 << 20  // a row must fit into a message, and into a snapshot
)

// checkState checks the invariants, also as a restarted voter sees them.
func (v *fuzzedVoter) checkState() error {
	if problems := v.c.Verify(); len(problems) > 0 {
		return fmt.Errorf("the state is inconsistent: %.1000q", problems)
	}
	restarted := catalog.New(v.ix)
	if err := restarted.Err(); err != nil {
		return fmt.Errorf("the rows cannot be loaded: %w", err)
	}
	if problems := restarted.Verify(); len(problems) > 0 {
		return fmt.Errorf("the loaded state is inconsistent: %.1000q", problems)
	}
	return nil
}

// play continues a history from a checkpoint, with mutants for as long as there are choices. It then applies more of
// the history and lets all deadlines pass, because a bad row may harm only the command that reads it.
func (h *history) play(v *fuzzedVoter, checkpoint int, choices *messagetest.Choices) error {
	from := checkpoint * fuzzWindow
	var last loggedCommand
	for _, last = range h.log[from:min(from+3*fuzzWindow, len(h.log))] {
		for index := max(v.c.Applied()+1, last.index-min(last.index, fuzzGap)); index < last.index; index++ {
			if choices.Done() {
				break
			}
			if err := v.propose(index, h.mutant(last.cmd, choices)); err != nil {
				return err
			}
		}
		if err := v.propose(last.index, proto.CloneOf(last.cmd)); err != nil {
			return err
		}
	}
	for i := range uint64(8) {
		laterMs := uint64(1000) << (4 * i)
		err := v.propose(last.index+1+i, &messages.Command{
			ProposedUnixMs: last.cmd.ProposedUnixMs + int64(laterMs), RunningMs: last.cmd.RunningMs + laterMs,
			Kind: &messages.Command_Expire{Expire: &messages.Expire{}},
		})
		if err != nil {
			return err
		}
	}
	return v.checkState()
}

// mutant returns a changed copy of a valid command, or a command of any kind with its header.
func (h *history) mutant(valid *messages.Command, choices *messagetest.Choices) *messages.Command {
	cmd := proto.CloneOf(valid)
	m := cmd.ProtoReflect()
	kinds := m.Descriptor().Oneofs().ByName("kind")
	switch choices.Of(16) {
	case 0:
		h.mutator.Mutate(m, choices)
		return cmd
	case 1, 2, 3:
		m.Clear(m.WhichOneof(kinds))
		h.build(m, commandKinds[choices.Of(len(commandKinds))], choices)
	}
	for range []int{1, 1, 2, 3}[choices.Of(4)] {
		h.mutator.Mutate(m.Mutable(m.WhichOneof(kinds)).Message(), choices)
	}
	if _, ofMaster := catalog.Proposer(cmd); ofMaster { // only gateways have sessions
		cmd.Session, cmd.Sequence, cmd.LowWater = 0, 0, 0
	}
	return cmd
}

var commandKinds = allKinds(new(messages.Command).ProtoReflect().Descriptor())

// build gives a message a kind, which is a result of kindOf such as "change_version/DELETE".
func (h *history) build(m protoreflect.Message, kind string, choices *messagetest.Choices) {
	name, rest, _ := strings.Cut(kind, "/")
	switch field := m.Descriptor().Fields().ByName(protoreflect.Name(name)); {
	case name == "":
	case field == nil:
		action := m.Descriptor().Fields().ByName("action")
		m.Set(action, protoreflect.ValueOfEnum(action.Enum().Values().ByName(protoreflect.Name(name)).Number()))
	case field.Message() == nil:
		m.Set(field, field.Default())
	default:
		m.Clear(field)
		h.mutator.Build(m.Mutable(field).Message(), choices)
		h.build(m.Mutable(field).Message(), rest, choices)
	}
}

// fuzz plays one input. If it fails, it plays it again to find the first command that did harm.
func (h *history) fuzz(t *testing.T, checkpoint int, choices []byte) *fuzzedVoter {
	v := h.voter(h.checkpoints[checkpoint].clone())
	if err := h.play(v, checkpoint, messagetest.NewChoices(choices)); err != nil {
		v = h.voter(h.checkpoints[checkpoint].clone())
		v.thorough = true
		t.Fatalf("version %d, checkpoint %d: %v", h.version, checkpoint,
			h.play(v, checkpoint, messagetest.NewChoices(choices)))
	}
	return v
}

func randomChoices(seed, stream uint64) []byte {
	rng, choices := rand.New(rand.NewPCG(seed, stream)), make([]byte, 3000)
	for i := range choices {
		choices[i] = byte(rng.Uint32())
	}
	return choices
}

func TestApply_NoAdmittedCommandHarmsAVoter(t *testing.T) {
	const subjects, stride = 8, 7 // of playSites; between the checkpoints that are played
	for version := uint32(model.FirstVersion); version <= upgrade.Newest; version++ {
		mutated, accepted := map[string]bool{}, map[string]bool{}
		kinds := slices.DeleteFunc(slices.Clone(commandKinds), func(kind string) bool {
			cmd := &messages.Command{}
			messagetest.SetKind(cmd.ProtoReflect(), kind)
			_, err := upgrade.Fit(upgrade.Added, cmd, version)
			return err != nil
		})
		missing := func(kind string) bool { return !mutated[kind] || !accepted[kind] }
		for seed := range uint64(fuzzHistories) {
			if seed >= subjects && !slices.ContainsFunc(kinds, missing) {
				break
			}
			h := historyOf(t, seed, version)
			maps.Copy(accepted, h.accepted)
			for at := (int(version) + int(seed)) % stride; at < len(h.checkpoints); at += stride {
				v := h.fuzz(t, at, randomChoices(seed, uint64(at)))
				maps.Copy(accepted, v.accepted)
				for _, valid := range h.log {
					delete(v.applied, valid.index)
				}
				for _, kind := range v.applied {
					mutated[kind] = true
				}
			}
		}
		for _, kind := range kinds {
			assert.True(t, mutated[kind], "version %d: no mutant of %s was applied", version, kind)
			assert.True(t, accepted[kind], "version %d: every %s was rejected; add it to playSites", version, kind)
		}
	}
}

func FuzzApply(f *testing.F) {
	for seed := range uint8(2) {
		f.Add(seed, seed, uint8(10), randomChoices(uint64(seed), 0)[:500])
	}
	f.Fuzz(func(t *testing.T, seed, version, checkpoint uint8, choices []byte) {
		const versions = upgrade.Newest - model.FirstVersion + 1
		h := historyOf(t, uint64(seed%fuzzHistories), model.FirstVersion+uint32(version)%versions)
		h.fuzz(t, int(checkpoint)%len(h.checkpoints), choices)
	})
}

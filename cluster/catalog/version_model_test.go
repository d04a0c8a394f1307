package catalog_test

import (
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stretchr/testify/require"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// versionModel is versioning as S3 describes it: each path has a stack of versions, newest first.
type versionModel struct {
	*rig
	random *rand.Rand
	state  messages.VersioningState // of /v/
	stacks map[string][]modelVersion
}

type modelVersion struct {
	id   uint64
	size int // -1: a delete marker
	null bool
}

var modelPaths = []string{"/plain", "/v/a", "/v/a b", "/v/a/b", "/v/b"}

// push adds the version that the last command has made.
func (m *versionModel) push(path string, size int) {
	plain := path == "/plain" || m.state == off
	null := plain || m.state == suspended
	stack := slices.DeleteFunc(m.stacks[path], func(v modelVersion) bool { return null && v.null })
	if size >= 0 || !plain {
		stack = slices.Insert(stack, 0, modelVersion{m.index, size, null})
	}
	m.stacks[path] = stack
}

// step applies a random command to the catalog and to the model. It reports whether earlier moments stay readable.
func (m *versionModel) step() (keepsHistory bool) {
	do := func(cmd *messages.Command) { m.mustDo(dated(int64(m.index)+m.random.Int64N(20), cmd)) } // clocks are uneven
	path, other := modelPaths[m.random.IntN(len(modelPaths))], modelPaths[m.random.IntN(len(modelPaths))]
	stack := m.stacks[path]
	at := m.random.IntN(max(1, len(stack)))
	switch there, kind := len(stack) > 0 && stack[0].size >= 0, m.random.IntN(14); {
	case kind == 0:
		m.state = []messages.VersioningState{enabled, enabled, suspended}[m.random.IntN(3)]
		do(versioning("/v/", m.state))
	case kind == 1 && len(stack) > 0:
		do(changeVersion(messages.ChangeVersion_DELETE, path, stack[at].id))
		m.stacks[path] = slices.Delete(stack, at, at+1)
		return false
	case kind <= 3 && at > 0 && stack[at].size >= 0 && m.state == suspended && there && stack[0].null:
		// it would be lost
		m.refuses(model.CodeConflict, changeVersion(messages.ChangeVersion_RESTORE, path, stack[at].id))
	case kind <= 3 && at > 0 && stack[at].size >= 0:
		do(changeVersion(messages.ChangeVersion_RESTORE, path, stack[at].id))
		m.push(path, stack[at].size)
	case kind <= 5 && there && path != other:
		do(moveFile(path, other, true))
		m.push(other, stack[0].size)
		m.push(path, -1)
	case kind <= 7 && (there || (m.state != off && path != "/plain")):
		do(deleteFile(path, &messages.Conditions{MarkMissing: true}))
		m.push(path, -1)
	default:
		pieces, last := m.random.IntN(7), m.index
		do(m.put(path, append(bodies(pieces), last)...))
		m.push(path, 10*pieces+int(last))
	}
	return m.state == enabled
}

// expected returns the listings of all versions, and of the current files in /v/.
func (m *versionModel) expected() (all, current []string) {
	for _, path := range modelPaths {
		for i, v := range m.stacks[path] {
			entry := fmt.Sprint(path, "=", v.size)
			if v.size < 0 {
				entry = path + "=deleted"
			} else if i == 0 && path != "/plain" {
				current = append(current, entry)
			}
			all = append(all, entry)
		}
	}
	return all, current
}

func TestVersions_FollowTheModelAndAMomentNeverChanges(t *testing.T) {
	for seed := range uint64(20) {
		m := &versionModel{rig: newRig(t), random: rand.New(rand.NewPCG(seed, 17)), stacks: map[string][]modelVersion{}}
		moments := map[int64][]string{}
		for range 80 {
			if !m.step() {
				clear(moments)
			}
			all, current := m.expected()
			require.Equal(t, all, m.versions(), "seed %d: the versions", seed)
			require.Equal(t, current, m.listed(&messages.List{After: "/plain"}), "seed %d: the files", seed)
			for at, files := range moments {
				require.Equal(t, files, m.at("/v/", at), "seed %d: a moment has changed", seed)
			}
			if m.state == enabled {
				moments[m.moment("/v/", math.MaxInt64).AtUnixUs] = current
			}
		}
	}
}

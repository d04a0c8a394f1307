//go:build endurance

package drill

import (
	"crypto/sha256"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

// lateness is how long a request without a response may still take effect. It exceeds the longest pause of a node plus
// the time for which a gateway keeps a write.
const lateness = 90 * time.Second

// digest is the SHA-256 of a file. The zero value stands for no file.
type digest [sha256.Size]byte

// mutation is a write or a delete. It takes effect between from and until, or possibly never unless it is certain.
type mutation struct {
	content     digest
	from, until time.Time // until is zero while the request is in flight
	certain     bool
}

// ledger has all mutations by path. It is the model against which reads are checked.
type ledger struct {
	mu    sync.Mutex
	paths map[string][]*mutation
}

func (l *ledger) add(path string, m mutation) *mutation {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.paths[path] == nil {
		l.paths[path] = []*mutation{{until: time.Unix(0, 0), certain: true}} // at first there is no file
	}
	l.paths[path] = append(l.paths[path], &m)
	return &m
}

// begin records a request before it is sent. The caller passes its outcome to end.
func (l *ledger) begin(path string, content digest) (end func(acknowledged, rejected bool)) {
	m := l.add(path, mutation{content: content, from: time.Now()})
	return func(acknowledged, rejected bool) {
		l.mu.Lock()
		defer l.mu.Unlock()
		m.until, m.certain = time.Now(), acknowledged
		if rejected {
			l.paths[path] = slices.DeleteFunc(l.paths[path], func(other *mutation) bool { return other == m })
		} else if !acknowledged {
			m.until = m.until.Add(lateness)
		}
	}
}

func (l *ledger) below(prefix string) (paths []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for path := range l.paths {
		if strings.HasPrefix(path, prefix) {
			paths = append(paths, path)
		}
	}
	slices.Sort(paths)
	return paths
}

// check returns an error unless the path may have had this content at some moment between from and until. A mutation
// is ruled out if a certain one began after it had ended, and ended before from.
func (l *ledger) check(path string, got digest, from, until time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	var newest mutation
	for _, m := range l.paths[path] {
		if m.certain && m.until.Before(from) && m.from.After(newest.from) {
			newest = *m
		}
	}
	problem := "bytes that were not written"
	for _, m := range l.paths[path] {
		if m.content != got || m.from.After(until) {
			continue
		}
		if m.until.IsZero() || !m.until.Before(newest.from) {
			return nil
		}
		problem = "an older state, so a write or delete is lost"
	}
	return fmt.Errorf("%s has %s: %.4x at %s, but %.4x was acknowledged at %s (zeros: no file)", path, problem, got[:],
		from.UTC().Format(time.StampMilli), newest.content[:], newest.until.UTC().Format(time.StampMilli))
}

func TestEndurance_TheModelAllowsOnlyPossibleStates(t *testing.T) {
	at := func(second int64) time.Time { return time.Unix(second, 0) }
	l := ledger{paths: map[string][]*mutation{}}
	l.add("/f", mutation{digest{'a'}, at(10), at(20), true})
	l.add("/f", mutation{digest{'b'}, at(30), at(60), false})
	l.add("/f", mutation{digest{'c'}, at(40), at(50), true})
	l.add("/f", mutation{digest{}, at(70), at(80), true})
	l.add("/f", mutation{content: digest{'d'}, from: at(90)})
	for _, c := range []struct {
		from, until int64
		allowed     string // "-" is no file
	}{
		{1, 2, "-"}, {11, 12, "-a"}, {21, 22, "a"}, {31, 32, "ab"}, {41, 42, "abc"}, {65, 66, "bc"}, {81, 82, "-"},
		{91, 92, "-d"}, {21, 66, "abc"},
	} {
		allowed := ""
		for _, name := range []byte("\x00abcdx") {
			if l.check("/f", digest{name}, at(c.from), at(c.until)) == nil {
				allowed += string(max(name, '-'))
			}
		}
		assert.Equal(t, c.allowed, allowed, "a read from %d to %d", c.from, c.until)
	}
}

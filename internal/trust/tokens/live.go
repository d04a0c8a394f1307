package tokens

import (
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/warning"
	"tiercel/messages"
)

// maxNamed limits the names in a warning.
const maxNamed = 20

// Live holds the credentials that a node accepts from its settings: those of the last valid content of its token file
// and its root key, except for those that it has revoked. It is safe for concurrent use.
type Live struct {
	path     string // empty: there is no token file
	rootKeys []access.Key

	// Requests and warnings read these without a lock, because a reload may wait for a disk.
	table   atomic.Pointer[access.Table]
	problem atomic.Pointer[string] // why the last reload has failed
	notices atomic.Pointer[[]string]

	mu         sync.Mutex
	configured *access.Table // what the settings have, including revoked credentials
	dir        string        // of the history; empty before Remember
	now        func() time.Time
	history    *history
	recording  bool // StartRecording was called
	retired    bool // RevokeUnconfigured has run
	unsaved    bool // history is newer than its file
}

// Open reads a token file as Read does. An empty path means that there are only the root keys, if any.
func Open(path string, rootKeys ...access.Key) (*Live, error) {
	l := &Live{path: path, rootKeys: rootKeys}
	l.notices.Store(new([]string))
	_, err := l.Reload()
	return l, err
}

// Remember makes the node refuse the credentials that the HistoryFile of a data directory lists as revoked. It revokes
// no others yet. It fails only if an existing history cannot be read.
func (l *Live) Remember(dir string, now func() time.Time) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	h, err := readHistory(dir)
	if err != nil {
		return err
	}
	l.dir = dir
	l.now = now
	l.history = h
	l.apply(l.sources()...)
	return nil
}

// StartRecording revokes the credentials that have left the settings, and keeps the history current from now on. The
// node calls it after Remember, when it is about to serve its first client. A deployment that fails to start therefore
// revokes nothing, and its rollback finds the credentials that worked before.
//
// A failed write only causes a warning, because a node must start on a full disk.
func (l *Live) StartRecording() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.recording = true
	l.apply(l.sources()...)
}

// Reload reads the file again and returns the changes. On an error the old tokens stay in use.
func (l *Live) Reload() (access.Changes, error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	configured, err := l.read()
	if err != nil {
		l.problem.Store(new(err.Error()))
		return access.Changes{}, err
	}
	before := l.table.Load()
	l.configured = configured
	l.apply(l.sources()...)
	l.problem.Store(nil)
	return access.ChangesBetween(before, l.table.Load()), nil
}

// RevokeUnconfigured also revokes the credentials of a token file or a root key that the node no longer has at all. A
// start without such a setting may be a mistake, so call it only if other credentials have taken their place.
// It returns their names. It does nothing before StartRecording, during a reload, and after it has run once, so the
// caller can simply repeat it.
func (l *Live) RevokeUnconfigured() (revoked []string) {
	if !l.mu.TryLock() { // a reload may wait for a disk
		return nil
	}
	defer l.mu.Unlock()
	if !l.recording || l.retired {
		return nil
	}
	l.retired = true
	for _, s := range l.history.Credentials {
		if !s.isRevoked() && !slices.Contains(l.sources(), s.Source) {
			revoked = append(revoked, s.Name)
		}
	}
	// Unlike l.sources(), this names both settings, so the credentials of the missing one are revoked, too.
	l.apply(fromFile, fromRootKey)
	return revoked
}

// Save repeats a write of the history that has failed. Otherwise it does nothing.
func (l *Live) Save() {
	if !l.mu.TryLock() { // a reload is in progress, and saves the history itself
		return
	}
	defer l.mu.Unlock()
	if l.unsaved {
		l.apply()
	}
}

func (l *Live) read() (*access.Table, error) {
	if l.path != "" {
		return Read(l.path, l.rootKeys...)
	}
	table, problems := access.NewTable(nil, l.rootKeys...)
	if len(problems) > 0 {
		return nil, fmt.Errorf("root key: %w", problems[0])
	}
	return table, nil
}

// sources returns the settings that the node has.
func (l *Live) sources() (sources []source) {
	if l.path != "" {
		sources = append(sources, fromFile)
	}
	if len(l.rootKeys) > 0 {
		sources = append(sources, fromRootKey)
	}
	return sources
}

// apply revokes the credentials that the given sources no longer have, and publishes the table.
// Without sources it revokes nothing, and only brings the table and the file up to date. It needs l.mu.
func (l *Live) apply(sources ...source) {
	// Before Remember, no credential is known to be revoked.
	if l.history == nil {
		l.table.Store(l.configured)
		return
	}
	// Reinstate may have changed the file. If that is unreadable or behind, the copy in memory serves instead.
	if !l.unsaved {
		if h, err := readHistory(l.dir); err == nil {
			l.history = h
		}
	}
	seen := l.history.sightings(l.configured, len(l.rootKeys))
	revoked, changed := l.history.record(seen, sources, l.recording, l.now())
	table, refused := withoutRevoked(l.configured, seen, revoked)
	l.table.Store(table) // before the write, so that a slow disk does not delay a revocation

	var notices []string
	if len(refused) > 0 {
		notices = append(notices, refusalNotice(refused))
	}
	if changed || l.unsaved {
		err := l.history.write(l.dir)
		l.unsaved = err != nil
		if err != nil {
			notices = append(notices, "this node cannot record its credentials, so a restart with an older token "+
				"file or root key could accept revoked ones; it keeps trying: "+err.Error())
		}
	}
	l.notices.Store(&notices)
}

// withoutRevoked returns the rest of a table, and the names of what it has left out. seen is from history.sightings.
func withoutRevoked(table *access.Table, seen []sighting, revoked map[string]bool) (*access.Table, []string) {
	var refused []string
	accepts := func(s sighting) bool {
		if revoked[s.Fingerprint] {
			refused = append(refused, s.Name)
		}
		return !revoked[s.Fingerprint]
	}
	var tokens []access.Entry
	var keys []access.Key
	all := table.Entries()
	for i, e := range all {
		if accepts(seen[i]) {
			tokens = append(tokens, e)
		}
	}
	for i, k := range table.Keys() {
		if accepts(seen[len(all)+i]) {
			keys = append(keys, k)
		}
	}
	rest, _ := access.NewTable(tokens, keys...) // a part of a valid table is valid
	return rest, refused
}

func refusalNotice(names []string) string {
	list := strings.Join(names[:min(len(names), maxNamed)], ", ")
	if len(names) > maxNamed {
		list += fmt.Sprintf(" and %d more", len(names)-maxNamed)
	}
	return "this node refuses credentials that were removed from its token file or root key and have returned, as " +
		"after a rollback: " + list + ". Give them new secrets; if the removal was a mistake, see " +
		"'tiercel security token-file reinstate --help'"
}

// Table returns the credentials that the node accepts.
func (l *Live) Table() *access.Table { return l.table.Load() }

// Warnings reports a failed reload, revoked credentials that have returned, and a history that cannot be written.
func (l *Live) Warnings() []*messages.Warning {
	out := warning.RevokedCredential.Each(*l.notices.Load()...)
	if p := l.problem.Load(); p != nil {
		out = append(out, warning.ReloadFailed.Each(
			"the token file on disk cannot be used, and the tokens read before work for one minute: "+*p)...)
	}
	return out
}

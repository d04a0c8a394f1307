package audit

import (
	"cmp"
	"crypto/sha256"
	"encoding/hex"
	"math"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/api"
)

const (
	defaultAllowance = 64 << 20
	// watchedAllowances is how many times larger the allowances for watched data access are.
	watchedAllowances = 2
	// watchedReads names the allowance for the reads of the class watched, so that reads cannot delay writes.
	watchedReads class = "watched reads"
	// Usage decays exponentially with this time constant. So a principal can use its allowance immediately, and
	// then once in each period.
	decayPeriod = 24 * time.Hour
	decayEvery  = 5 * time.Second
)

// allowance limits the bytes of protected records that a principal causes.
//
// All credentials that descend from one creator are a group, and groups nest as the delegations do. The outermost group
// has 2 allowances, one in it 1 1/2, the next 1 1/3, and so on. So further credentials cannot multiply the allowance,
// and no single account can exhaust a group. A principal gets only a share of what the others have left in its groups.
type allowance struct {
	bytes    float64
	accounts map[string]float64
	// An account contributes at most one allowance to its groups, however far requests in flight have taken it.
	groups  map[string]float64
	decayed time.Time
}

// segmentBytes is the length of one element of an account's name.
const segmentBytes = 16

// accountOf returns who is charged for a record. The name has a hash for each creator, and then one for the principal.
// So it begins with the names of its groups.
func accountOf(a *api.AuditRecord) (account string) {
	// Self-service needs only the right to read. It has separate accounts and groups, so that readers cannot exhaust
	// those which they would share with admins and publishers.
	space := a.Tenant
	if strings.Contains(a.Route, "/personal/") || strings.HasSuffix(a.Route, "/share-links") {
		space += "\x00self-service"
	}
	segment := func(kind, name string) string {
		sum := sha256.Sum256([]byte(space + "\x00" + kind + "\x00" + name))
		return hex.EncodeToString(sum[:segmentBytes/2])
	}
	const maxDepth = 8 // keeps the names short; deeper delegates are members of the last group
	creators := a.CreatedBy
	if a.Source == string(model.SourceSession) { // any key can start sessions, so they must not open further accounts
		creators = access.CreatorsOfOrigin(creators)
	}
	if access.IsPersonal(a.Name) && len(creators) > 0 { // nor must the credentials that everybody can create
		creators = creators[:len(creators)-1]
	}
	for _, creator := range creators[:min(len(creators), maxDepth)] {
		account += segment("creator", creator)
	}
	// A caller without a principal has one account for each tenant that it affects.
	return account + segment("principal", cmp.Or(a.Principal, a.Name+"@"+a.Affected))
}

// charge adds bytes to an account and to its groups, whose names are the prefixes of the account's name.
func (w *allowance) charge(account string, bytes float64) {
	before := min(w.accounts[account], w.bytes)
	w.accounts[account] += bytes
	for end := segmentBytes; end < len(account); end += segmentBytes {
		w.groups[account[:end]] += min(w.accounts[account], w.bytes) - before
	}
}

// load returns the share of its allowance that an account has used.
func (w *allowance) load(account string) float64 {
	own := w.accounts[account]
	load := own / w.bytes
	for end := segmentBytes; end < len(account); end += segmentBytes {
		load = max(load, w.loadIn(account[:end], own))
	}
	return load
}

// loadIn is load within one group, for a member that has used `own` bytes. A sole member reaches 1 with one allowance.
// The group's total already includes own. Adding own/depth limits the member to depth/(depth+1) of what the other
// members have left: a half in the outermost group.
func (w *allowance) loadIn(group string, own float64) float64 {
	depth := float64(len(group) / segmentBytes)
	return (w.groups[group] + own/depth) / (w.bytes + w.bytes/depth)
}

// exhausted returns the groups and accounts that are not admitted, in order, without the members of those groups.
func (w *allowance) exhausted() (names []string) {
	var all []string
	for group := range w.groups {
		if w.loadIn(group, 0) >= 1 {
			all = append(all, group)
		}
	}
	for account := range w.accounts {
		if w.load(account) >= 1 {
			all = append(all, account)
		}
	}
	slices.Sort(all)
	for _, name := range all {
		if len(names) == 0 || !strings.HasPrefix(name, names[len(names)-1]) {
			names = append(names, name)
		}
	}
	return names
}

// decay lowers all usage for the time that has passed, and forgets accounts with less than a record.
func (w *allowance) decay(now time.Time) {
	const negligibleBytes = 100
	if now.Sub(w.decayed) < decayEvery {
		return
	}
	old := w.accounts
	factor := math.Exp(-float64(now.Sub(w.decayed)) / float64(decayPeriod))
	w.accounts = map[string]float64{}
	w.groups = map[string]float64{}
	w.decayed = now
	for account, bytes := range old {
		if bytes*factor >= negligibleBytes {
			w.charge(account, bytes*factor)
		}
	}
}

// SetAllowance sets the bytes of change records that a principal may cause in a day; 0 is the default. Call it before
// Write.
func (l *Log) SetAllowance(bytes int64) {
	l.allowances = map[class]*allowance{}
	for c, times := range map[class]int64{changes: 1, watched: watchedAllowances, watchedReads: watchedAllowances} {
		l.allowances[c] = &allowance{
			bytes:    float64(times) * float64(cmp.Or(bytes, defaultAllowance)),
			accounts: map[string]float64{}, groups: map[string]float64{}, decayed: l.env.Now(),
		}
	}
}

// Admit returns overloaded if the log cannot keep another such record of that caller. Call it before the action.
// It admits all reads: watching a prefix must not stop the servers that load from it.
func (l *Log) Admit(a api.AuditRecord) error {
	if isRead(&a) {
		return nil
	}
	k := l.keyFor(&a)
	l.mu.Lock()
	defer l.mu.Unlock()
	// Only changes and watched access have an allowance, because rotation may remove other records at any age.
	if w := l.allowances[k.class]; w != nil && w.load(accountOf(&a)) >= 1 {
		return model.Errorf(model.CodeOverloaded, "audit",
			"you have used up your allowance of audit records; slow down, or ask the operator to raise "+
				"--audit-allowance").With(model.DetailReason, "audit_allowance")
	}
	// Reject the write before the queue is full, because its record would then lose its protection.
	if q := l.queues[k]; k.class == watched && q != nil && len(q.records) >= maxQueuedForWrites {
		return model.Errorf(model.CodeOverloaded, "audit", "the audit log of this node is behind; try again")
	}
	return nil
}

func isRead(a *api.AuditRecord) bool { return a.Access == model.ActionRead.String() }

// keyFor is keyOf, but also applies the operator's rules.
func (l *Log) keyFor(a *api.AuditRecord) key {
	k := keyOf(a)
	// Only tenants have series of the class watched. The operator's own access stays in the class data.
	if k.class == data && k.owner != "" && l.Required != nil && l.Required(a) {
		k.class = watched
	}
	return k
}

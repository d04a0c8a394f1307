package license

import (
	"fmt"
	"maps"
	"strconv"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// NoteEvery is how often the master logs the time while there is a licence that can expire.
const NoteEvery = time.Hour

// Grant is what a cluster may do by its licence. Has and the denials judge new rules and settings by the level in
// force. Rules that protect data use Kept or Replicates, which an expiry does not change.
type Grant struct {
	level Level
	row   *messages.LicenseRow // last installed licence, or nil
}

// Of returns the grant of a licence row. The level is Free if the row is nil, expired or of an unknown level.
func Of(row *messages.LicenseRow) Grant {
	g := Grant{level: Free, row: row}
	if row.GetExpired() {
		return g
	}
	return g.Kept()
}

// Kept returns the grant at the level of the installed licence, even if that has expired. It decides the copies,
// placement and votes of the registered nodes.
func (g Grant) Kept() Grant {
	if level := Level(g.row.GetLevel()); level.Known() {
		g.level = level
	}
	return g
}

// Level is the level in force.
func (g Grant) Level() Level { return g.level }

// Has reports whether the level has a feature, for any tier.
func (g Grant) Has(f Feature) bool { return at(g.level, f).has }

// MaxWorkers is how many data workers may register; 0: any number. After an expiry the cluster keeps the size that it
// had, so that lost workers can be replaced.
func (g Grant) MaxWorkers() uint64 {
	most := lowerLimit(at(g.Kept().level, DataWorkers).workers, g.row.GetMaxWorkers())
	if g.row.GetExpired() {
		// PeakWorkers is the most that the cluster has had under this licence. A 0 would mean no limit.
		return lowerLimit(most, max(g.row.PeakWorkers, 1))
	}
	return most
}

// lowerLimit returns the lower of two limits, of which 0 means none.
func lowerLimit(a, b uint64) uint64 {
	if a == 0 || b == 0 {
		return max(a, b)
	}
	return min(a, b)
}

// replicates reports whether the level has replication for a tier. The table lists the tiers of a level as a string of
// digits.
func (g Grant) replicates(t model.Tier) bool {
	return strings.Contains(at(g.level, Tiered).tiers, strconv.Itoa(int(t))) &&
		(t != model.TierCritical || g.Has(Synchronous))
}

// Denial says that something is not licensed. The log stores its facts; Sentence turns them into a message.
type Denial struct {
	Feature Feature
	Needs   Level // the lowest level that has it
	Has     Level // in force
	facts   map[string]string
}

// Names of the details of a denial, in addition to feature, level and current_level.
const (
	factLicense = "license" // id of the one installed last
	factExpired = "license_expired"
	factLimit   = "limit"
	factPresent = "workers"
	factDC      = "dc"
	factOtherDC = "cluster_dc"
	factSetting = "setting"
)

func (g Grant) denial(f Feature, needs Level) *Denial {
	d := &Denial{Feature: f, Needs: needs, Has: g.level}
	d.facts = map[string]string{"feature": string(f), "level": string(needs), "current_level": string(g.level)}
	if g.row != nil {
		d.facts[factLicense] = g.row.Id
	}
	if g.row.GetExpired() {
		d.facts[factExpired] = "true"
	}
	return d
}

// Deny returns a denial if a feature is not licensed, else nil.
func (g Grant) Deny(f Feature) *Denial {
	if g.Has(f) {
		return nil
	}
	return g.denial(f, lowestWith(f, func(cell) bool { return true }))
}

// DenyTier returns a denial if a client may not request a tier explicitly, else nil. Tier 3 has one copy and is always
// allowed. An expiry takes no tier away.
func (g Grant) DenyTier(t model.Tier) *Denial {
	if t == model.TierRebuildable || g.Kept().replicates(t) {
		return nil
	}
	return g.DenyCopies(t)
}

// DenyCopies returns a denial if the level has no replication for a tier, else nil.
func (g Grant) DenyCopies(t model.Tier) *Denial {
	switch {
	case g.replicates(t):
		return nil
	case t == model.TierCritical:
		return g.Deny(Synchronous)
	}
	return g.denial(Tiered,
		lowestWith(Tiered, func(c cell) bool { return strings.Contains(c.tiers, strconv.Itoa(int(t))) }))
}

// DenyWorker returns a denial if no further data worker may register, else nil. Registered workers are never checked
// again.
func (g Grant) DenyWorker(present int) *Denial {
	most := g.MaxWorkers()
	if most == 0 || uint64(present) < most {
		return nil
	}
	f := DataWorkers
	// The denial names the lowest level that allows more workers. Without clustering, it names that feature instead.
	needs := lowestWith(DataWorkers, func(c cell) bool { return c.workers == 0 || c.workers > most })
	if !g.Has(Clustering) {
		f = Clustering
	}
	if needs.index() < g.level.index() {
		needs = g.level // only the licence's own limit is in the way
	}
	d := g.denial(f, needs)
	d.facts[factLimit] = strconv.FormatUint(most, 10)
	d.facts[factPresent] = strconv.Itoa(present)
	return d
}

// ForSetting records which boolean setting was denied, since one request can change several.
func (d *Denial) ForSetting(key string) *Denial {
	if d != nil {
		d.facts[factSetting] = key
	}
	return d
}

// Facts are the details of the error.
func (d *Denial) Facts() map[string]string { return d.facts }

// Allows reports whether this grant would lift an earlier denial, given by its facts.
func (g Grant) Allows(facts map[string]string) bool {
	// Only the denial of a further worker has a limit.
	if facts[factLimit] != "" {
		present, err := strconv.Atoi(facts[factPresent])
		return err == nil && g.DenyWorker(present) == nil
	}
	return g.Has(Feature(facts["feature"]))
}

// Err is the denial as an error; nil for nil.
func (d *Denial) Err(op string) error {
	if d == nil {
		return nil
	}
	err := model.Errorf(model.CodeLicenseDenied, op, "%s", Sentence(d.facts))
	err.Details = maps.Clone(d.facts)
	return err
}

// Sentence turns the facts of a denial into a message that says what to do.
func Sentence(facts map[string]string) string {
	why := "there is no licence"
	switch id := facts[factLicense]; {
	case facts[factExpired] != "":
		why = "the licence " + id + " has expired"
	case id != "":
		why = "the licence " + id
	}
	current := fmt.Sprintf("the licence level %s of this cluster (%s)", facts["current_level"], why)
	title := Feature(facts["feature"]).Title()
	has := facts["level"]
	switch {
	case facts[factLimit] != "" && facts[factExpired] != "":
		return fmt.Sprintf("%s, so the cluster cannot grow beyond %s, and it has %s. To replace a worker that is "+
			"gone, remove it with `tiercel workers rm`, and start this node again. %s",
			why, counted(facts[factLimit], "data worker"), facts[factPresent], toDo)
	case facts[factLimit] != "":
		has = "the level " + has + " allows more"
		if facts["level"] == facts["current_level"] {
			has = "that licence sets its own limit"
		}
		return fmt.Sprintf("%s: %s allows %s, and the cluster has %s; %s. %s. "+
			"Then start this node again; or remove a worker that is gone with `tiercel workers rm`",
			title, current, counted(facts[factLimit], "data worker"), facts[factPresent], has, toDo)
	case facts[factDC] != "":
		return fmt.Sprintf("the node is in datacenter %s and the cluster in %s, and %s is not part of %s; "+
			"the level %s has it. If this node's --dc is wrong, restart it with the right one; "+
			"if the cluster's is wrong, restart all its workers with the right one. %s",
			facts[factDC], facts[factOtherDC], title, current, has, toDo)
	case facts[factSetting] != "":
		return fmt.Sprintf(
			"%s is not part of %s; the level %s has it. %s; without one leave %s out of the change, or set it to false",
			title, current, has, toDo, facts[factSetting])
	}
	return fmt.Sprintf("%s is not part of %s; the level %s has it. %s", title, current, has, toDo)
}

// IssueCommand prints a development licence, which every build without a licence key accepts.
const IssueCommand = "tiercel license issue --level enterprise"

const toDo = "Install a licence with `tiercel license install`; for development, run `" + IssueCommand +
	" | tiercel license install -`"

func counted(n, noun string) string {
	if n == "1" {
		return n + " " + noun
	}
	return n + " " + noun + "s"
}

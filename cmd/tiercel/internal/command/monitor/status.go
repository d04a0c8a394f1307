package monitor

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/warning"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
)

// clusterStatus formats the answer of /cluster/status.
type clusterStatus api.ClusterStatus

func statusCommand() *cli.Command {
	return cli.Client(&cli.Command{
		Use:   "status",
		Short: "Show the state of the cluster",
		Long: `Shows problems first, each with what to do about it. Then it shows the state (healthy,
degraded, read_only or no_master), the master, workers, disks, capacity, files, the losses
that the cluster survives, missing copies, and dead space: deleted content that is still on
disk, with the pins that hold it.
It also works while parts of the cluster are down, and marks unknown values.

Exit status: 0 if the cluster has a master, even if it is degraded or read-only; 1 if it has
none, or if no node answers.`,
		Example: "  tiercel status\n  tiercel status --output json | jq .capacity",
	}, func(c *cli.Call) error {
		answer, err := c.Conn.Status(c.KeepRaw())
		s := clusterStatus(answer)
		err = c.ShowRaw(err, func() {
			s.printProblems(c)
			var list api.WorkerList
			// The lines for each host are shown only if some worker has several disks.
			if s.Disks != nil && s.Workers != nil && s.Disks.Total > s.Workers.Total {
				list, _ = c.Conn.Workers(c.Context()) // without it, only the counts are shown
			}
			fmt.Fprint(c, s.table(disksOf(workersOf(list.Workers)...)))
		})
		if err == nil && answer.State == "no_master" {
			return cli.Reported(model.CodeNoMaster, "the cluster has no master; the warnings of the status say why")
		}
		return err
	})
}

// table renders the status for a person, "unknown" for missing parts.
func (s clusterStatus) table(disks []disk) string {
	var b strings.Builder
	row := cli.RowPrinter(&b, 10)
	// After a failover, the states of the workers are those in the log until they report to the new master.
	if s.State == "healthy" && s.warns(warning.WorkersUnreported) {
		row("state", "healthy, not confirmed yet")
	} else {
		row("state", "%s", cmp.Or(s.State, "unknown"))
	}
	row("cluster", "%s", cmp.Or(s.ClusterID, "unknown"))
	if m := s.Master; m != nil && m.WorkerID != "" {
		since := ""
		if m.Since != nil {
			since = " since " + string(*m.Since)
		}
		row("master", "%s at %s, epoch %s%s", cmp.Or(m.WorkerName, m.WorkerID), cmp.Or(m.Address, "unknown"),
			cmp.Or(s.Epoch, "unknown"), since)
	} else {
		row("master", "none")
	}
	row("workers", "%s", s.workers())
	if d := s.Disks; d != nil {
		row("disks", "%s", diskCounts(d))
		for _, line := range hostLines(disks) {
			row("", "%s", line)
		}
		row("scrub", "the oldest check was %s ago", checkAge(d.OldestCheckSeconds))
	}
	if c := s.Capacity; c != nil {
		row("capacity", "%s free of %s, %s used", cli.Bytes(c.FreeBytes), cli.Bytes(c.TotalBytes),
			cli.Bytes(c.UsedBytes))
		// FreeBytes is what every tier may write. The reserve is further space for tiers 1 and 2, and is shown only
		// once it is the larger part.
		if c.ReservedBytes > c.FreeBytes {
			row("reserved", "%s more for tiers 1 and 2", cli.Bytes(c.ReservedBytes))
		}
		if at := c.ForecastFullAt; at != nil {
			row("forecast", "full on %s at the present growth", at.Time().Format(time.DateOnly))
		}
	} else {
		row("capacity", "unknown")
	}
	if f := s.Files; f != nil {
		row("files", "%d, %s of content, %s on disk (with old versions, releases and staged files)", f.Count,
			cli.Bytes(f.LogicalBytes), cli.Bytes(f.RawBytes))
	} else {
		row("files", "unknown")
	}
	if s.Survives != nil {
		row("durability", "%s", survivalText(*s.Survives))
	}
	printEncoding(row, s.Encoding)
	if space := s.Space; space != nil {
		row("space", "%s dead, %s of it pinned", cli.Bytes(space.DeadBytes),
			cli.Bytes(space.PinnedBytes))
		if left := space.UnpurgedVolumes; left != nil {
			row("purge", "%s left", cli.Count(int64(*left), "volume"))
		}
		for _, pin := range space.Pins {
			row("pinned", "%s by %s", cli.Bytes(pin.Bytes), pinHolder(pin))
		}
	}
	if e := s.Encryption; e != nil && (len(e.Keys) > 0 || e.CustomerKeyBytes > 0) {
		row("keys", "%s not encrypted, %s with customers' keys", cli.Bytes(e.UnencryptedBytes),
			cli.Bytes(e.CustomerKeyBytes))
		for _, k := range e.Keys {
			if k.State != "retired" {
				row("key", "%s version %d, %s: %s", cmp.Or(k.Name, k.Fingerprint), k.Version, k.State,
					cli.Bytes(k.ContentBytes))
			}
		}
	}
	row("debt", "%s", s.debt())
	s.printArchive(row)
	row("license", "%s", licenseLine(s.License))
	return b.String()
}

// printArchive prints what a recovery could use if the log is lost: the archive, which is a checkpoint of the catalog
// and a journal of later changes, and the last backup.
func (s clusterStatus) printArchive(row func(name, format string, args ...any)) {
	if r := s.Archive; r != nil {
		row("archive", "checkpoint at %d, journal to %d, %s behind at most", r.CheckpointIndex, r.JournalIndex,
			cli.Seconds(r.LagSeconds))
		if r.IfLogIsLost != "" {
			row("log", "%s", r.IfLogIsLost)
		}
	}
	if s.LastBackup != nil || s.Archive != nil {
		row("backup", "%s", backupLine(s.LastBackup))
	}
}

// warns reports whether the status has a warning of this kind.
func (s clusterStatus) warns(kind warning.Kind) bool {
	return slices.ContainsFunc(s.Warnings, func(w api.Warning) bool { return w.Code == kind.Code })
}

func (s clusterStatus) workers() string {
	w := s.Workers
	if w == nil {
		return "unknown"
	}
	// A worker is silent long before its missed heartbeats change its state.
	switch allHealthy := w.Healthy != nil && *w.Healthy == w.Total; {
	case allHealthy && s.warns(warning.WorkersSilent):
		return fmt.Sprintf("%d: not all are responding", w.Total)
	case allHealthy && s.warns(warning.WorkersUnreported):
		return fmt.Sprintf("%d: not all have reported to the new master", w.Total)
	}
	var states []string
	count := func(name string, counts ...*int) {
		sum := 0
		for _, n := range counts {
			if n != nil {
				sum += *n
			}
		}
		if sum > 0 {
			states = append(states, fmt.Sprintf("%d %s", sum, name))
		}
	}
	count("healthy", w.Healthy)
	count("degraded", w.Degraded)
	// "Decommissioned" is no removal by an operator. Such a worker has missed ten heartbeats, and may return.
	count("down", w.Unreachable, w.Decommissioned)
	count("draining", &w.Draining)
	if len(states) == 0 {
		return fmt.Sprint(w.Total)
	}
	return fmt.Sprintf("%d: %s", w.Total, strings.Join(states, ", "))
}

// debt describes the missing copies: "2.0 MiB of tier 1, for 7s at most".
func (s clusterStatus) debt() string {
	d := s.Replication
	if d == nil {
		return "unknown"
	}
	var parts []string
	for _, tier := range []string{"1", "2", "3"} {
		if n := d.DebtBytes[tier]; n > 0 {
			parts = append(parts, cli.Bytes(n)+" of tier "+tier)
		}
	}
	if len(parts) == 0 {
		return "none"
	}
	out := strings.Join(parts, ", ")
	if d.OldestDebtSeconds != nil {
		out += ", for " + cli.Seconds(*d.OldestDebtSeconds) + " at most"
	}
	return out
}

// pinHolder says what holds a pin, and how to release that of a backup.
func pinHolder(pin api.Pin) string {
	if pin.Kind == api.PinBackup {
		return fmt.Sprintf("backup %d until %s; to free it: tiercel backup release %[1]d", pin.BackupID,
			cmp.Or(cli.Text(pin.Until), "unknown"))
	}
	// This pin belongs to a node and not to a read, so it has no path.
	if pin.Kind == api.PinReplay {
		return cmp.Or(pin.WorkerName, pin.WorkerID) + ", which may have changes to replay"
	}
	holder := fmt.Sprintf("a %s on %s", pin.Kind, cmp.Or(pin.WorkerName, pin.WorkerID))
	if pin.Path != "" {
		holder += fmt.Sprintf(": %s of the tenant %s", pin.Path, pin.Tenant)
	}
	return holder
}

func size(n *int64) string {
	if n == nil {
		return "unknown"
	}
	return cli.Bytes(*n)
}

// licenseLine is a licence within the status of a cluster.
func licenseLine(d *api.License) string {
	if d == nil {
		return "unknown"
	}
	line := d.Level
	if d.ID != nil {
		line += fmt.Sprintf(", %s %s until %s", d.State, *d.ID, cli.Text(d.ExpiresAt))
	}
	if d.Development {
		line += " (development)"
	}
	return line
}

// printEncoding prints the content by scheme, if any of it is or should be erasure-coded.
func printEncoding(row func(name, format string, args ...any), e *api.StatusEncoding) {
	coded := func(s api.SchemeUse) bool { return s.Erasure != "" }
	if e == nil || (e.UnconvertedBytes == 0 && !slices.ContainsFunc(e.Schemes, coded)) {
		return
	}
	name := "encoding"
	for _, s := range e.Schemes {
		row(name, "%s: %s of content, %s on disk, %s", cli.Scheme(s.Erasure, s.PerHost), cli.Bytes(s.ContentBytes),
			cli.Bytes(s.DiskBytes), cli.Survives(s.SurvivesLosses))
		name = ""
	}
	if e.UnconvertedBytes > 0 {
		row(name, "%s await conversion to the scheme of their rule; see 'tiercel jobs'", cli.Bytes(e.UnconvertedBytes))
	}
}

func backupLine(b *api.LastBackup) string {
	if b == nil {
		return "none; see 'tiercel backup create --help'"
	}
	line := fmt.Sprintf("%s ago: %s in %s", cli.Seconds(b.AgeSeconds), b.ID, b.Target)
	if !b.Whole {
		line += ", of a part of the cluster"
	}
	return line
}

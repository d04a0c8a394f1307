package backup

import (
	"fmt"
	"log/slog"
	"strings"
	"time"

	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi"
	"tiercel/internal/data/recovery"
	"tiercel/internal/env"
	"tiercel/internal/trust/audit"
)

// acted records an offline command in the audit log of a stopped node. The user is not known. A failure to write is
// only a warning, because the command has already run.
func acted(c *cli.Call, dir string, node model.NodeID, subcommand, detail string, failed error) {
	outcome := httpapi.Done
	if failed != nil {
		outcome = string(model.CodeOf(failed))
		detail = detail + "; " + failed.Error()
	}
	log := audit.Open(env.Live{}, dir, string(node), slog.New(slog.DiscardHandler))
	log.Write(httpapi.Action{At: time.Now(), Route: subcommand, Outcome: outcome, Detail: detail})
	for _, warning := range log.Warnings() {
		c.Notef("warning: %s changed %s, but could not write its audit log: %s", subcommand, dir, warning)
	}
	log.Close()
}

// auditChangedDirs calls acted for each directory that a recovery changed, even if the recovery then failed.
func auditChangedDirs(c *cli.Call, r *recovery.Report, subcommand string, failed error) {
	for _, d := range r.Dirs {
		// Aside is where the directory's old log was quarantined. In a preview it is empty, and Done is false.
		if !r.Done && d.Aside == "" {
			continue // nothing here was changed
		}
		said := []string{"made a worker, under a new Raft id"}
		if r.Generation != 0 {
			said = append(said, fmt.Sprintf("generation %d", r.Generation))
		}
		if d.Voter {
			said[0] = fmt.Sprintf("made the only voter of a new log, with the catalog as of log index %d", r.JournalTo)
		}
		if r.Fork != "" {
			said = append(said, "fork "+r.Fork)
		}
		if d.Aside != "" {
			said = append(said, "its old log is in "+d.Aside)
		}
		acted(c, d.Name, d.Node, subcommand, strings.Join(said, "; "), failed)
	}
}

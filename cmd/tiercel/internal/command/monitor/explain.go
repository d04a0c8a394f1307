package monitor

import (
	"cmp"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"

	tiercel "tiercel/clients/go"
	"tiercel/cluster/model"
	"tiercel/cmd/tiercel/internal/cli"
	"tiercel/httpapi/api"
	"tiercel/node/config"
)

// explanation formats the answer of /cluster/placement/explain.
type explanation api.Explanation

func explainCommand() *cli.Command {
	var size, tier, from string
	cmd := cli.Tenant(&cli.Command{
		Use:   "explain PATH",
		Short: "Show where a file is, and where a new write would go",
		Long: `Shows which workers have the file at PATH, and why. Then it shows where a new write
would go: its tier, and each worker's score or the filter that excludes it.

A score is the sum of the four terms times their weights. Writes go to open volumes. A
volume is replaced when a new one would have more copies, another datacenter or rack, disks
that suit the tier better, or much more free space. It stays despite small or momentary
differences. Workers with similar scores take turns: CHOSEN says "open" where another volume
of the tier takes writes.`,
		Example: `  tiercel inspect explain /models/a.bin
  tiercel inspect explain /tmp/scratch --size 2GiB --tier 2`,
	}, func(c *cli.Call) error {
		if err := model.CheckPath(c.Args[0]); err != nil {
			return cli.Usagef("%s", tiercel.Message(err))
		}
		bytes, err := config.ParseBytes(cmp.Or(size, "0"))
		if err != nil {
			return cli.Usagef("--size: %w", err)
		}
		asked, err := cli.ParseTier(tier)
		if err != nil {
			return err
		}
		// The flag may be a name such as "critical". The request carries the number.
		if asked != model.TierUnset {
			tier = strconv.Itoa(int(asked))
		}
		answer, err := c.Conn.Explain(c.KeepRaw(), c.Args[0], bytes, tier, from)
		// An error that quotes this name means that the server does not know the worker.
		if from != "" && err != nil && strings.Contains(tiercel.Message(err), fmt.Sprintf("worker %q", from)) {
			return cli.Usagef(
				"--from %q is not a worker of this cluster; 'tiercel workers' lists them", from)
		}
		return c.ShowRaw(err, func() { (*explanation)(&answer).print(c) })
	})
	cmd.Flags().StringVar(&size, "size", "", "`SIZE` that must fit, such as 2GiB")
	cmd.Flags().StringVar(&tier, "tier", "",
		"as if `TIER` were asked for: 1 or critical, 2 or important, 3 or rebuildable")
	cmd.Flags().StringVar(&from, "from", "", "as seen from this `WORKER`")
	return cmd
}

func (e *explanation) print(out io.Writer) {
	if now := e.Current; now == nil {
		fmt.Fprintln(out, "there is no file at "+e.Path)
	} else {
		var members []api.VolumeMember
		for _, v := range now.Volumes {
			members = append(members, v.Members...)
		}
		fmt.Fprintf(out, "%s is on %s\nversion %d, %s, tier %d: %s\n", e.Path,
			cmp.Or(replicasOf(members), "no worker: it has no content"), now.Version,
			cli.Bytes(now.SizeBytes), now.Tier, now.TierReason)
		printFileEncoding(out, now.Encoding)
		if slices.ContainsFunc(now.Volumes, stranded) {
			fmt.Fprintln(out, "warning: it may be unreadable, because no healthy worker has some of its content")
		}
		printPlaced(out, now.Volumes)
	}
	fmt.Fprintf(out, "\na new write would get\ntier    %d: %s\n", e.Tier, e.TierReason)
	if e.Rule != nil {
		fmt.Fprintf(out, "rule    %s: %s\n", e.Rule.Prefix, cli.EncodingText(*e.Rule))
	}
	// Fallback is the reason why a write would be replicated, although its rule asks for erasure coding.
	if e.Fallback != "" {
		fmt.Fprintln(out, "scheme  replicas: "+e.Fallback)
	}
	if e.Erasure != "" {
		places := "hosts"
		if e.PerHost > 1 {
			places = "disks"
		}
		fmt.Fprintf(out, "scheme  %s on %d %s; small records get %d copies\n\n", cli.Scheme(e.Erasure, e.PerHost),
			len(e.Choice), places, e.Copies)
	} else {
		fmt.Fprintf(out, "copies  %d wanted, %d at least\n\n", e.Copies, e.MinCopies)
	}
	e.printWorkers(out)
	e.printOpen(out)
}

func printFileEncoding(out io.Writer, e *api.FileEncoding) {
	if e == nil {
		return
	}
	form := cli.EncodingText(api.EncodingRule{
		Erasure: e.Erasure, PerHost: e.PerHost, Compress: e.Compressed, Encrypt: e.Encrypted,
	})
	fmt.Fprintf(out, "%s: %s on disk, %s\n", form, cli.Bytes(e.DiskBytes), cli.Survives(e.SurvivesLosses))
	if e.ErasureWanted != "" {
		fmt.Fprintf(out, "its replicated records await conversion to %s; see 'tiercel jobs'\n", e.ErasureWanted)
	}
}

// printWorkers prints the disks' scores. The answer to a tenant's token has none, because they reflect all tenants.
func (e *explanation) printWorkers(out io.Writer) {
	if len(e.Workers) == 0 {
		if choice := cmp.Or(strings.Join(e.ChoiceNames, ", "), strings.Join(e.Choice, ", ")); choice != "" {
			fmt.Fprintln(out, "a write goes to "+choice)
		}
		fmt.Fprintln(out,
			"the scores of the workers and the open volumes are not shown: they would reveal\n"+
				"the usage of all tenants, and the token given (--token, TIERCEL_TOKEN) is bound to one")
		return
	}
	w := e.Weights
	header := fmt.Sprintf("WORKER\tFREE ×%.2f\tDISK ×%.2f\tLOAD ×%.2f\tLATENCY ×%.2f\tOPEN\tSCORE\tCHOSEN",
		w.FreeCapacity, w.DiskType, w.IOLoad, w.Latency)
	for row, k := range cli.Table(out, header, e.Workers) {
		verdict := ""
		refusal := cli.Text(k.Refusal)
		// Place is the disk's position in the choice for a new volume, and Refusal the filter that excludes it. A disk
		// with neither is eligible, but was not chosen.
		switch {
		case k.Place != nil:
			verdict = fmt.Sprint(*k.Place)
		case refusal != "":
			verdict = "no: " + refusal
			if k.Detail != "" {
				verdict += ", " + k.Detail
			}
			if refusal == "suspect" {
				verdict += "; it gets no new data until its next heartbeat"
			}
		}
		if verdict == "" && e.takesWrites(k.DiskID) {
			verdict = "open"
		}
		// Without a refusal, Detail says why an eligible disk was passed over despite a higher score.
		if verdict == "" && k.Detail != "" {
			verdict = "no: " + k.Detail
		}
		row(cmp.Or(k.DiskName, k.DiskID), fmt.Sprintf("%.2f\t%.2f\t%.2f\t%.2f\t%d\t%.2f", k.Terms.FreeCapacity,
			k.Terms.DiskType, k.Terms.IOLoad, k.Terms.Latency, k.OpenVolumes, k.Score), verdict)
	}
}

// printOpen prints the open volumes, grouped by their disks.
func (e *explanation) printOpen(out io.Writer) {
	var places []string
	on := map[string][]string{}
	for _, v := range e.OpenVolumes {
		place := replicasOf(v.Members)
		if on[place] == nil {
			places = append(places, place)
		}
		on[place] = append(on[place], fmt.Sprint(v.VolumeID))
	}
	if len(places) > 0 {
		what := "a new write goes to one of"
		// No disk has a place in the choice. An empty list shows nothing of the kind: it is the answer to a tenant's
		// token.
		if len(e.Workers) > 0 &&
			!slices.ContainsFunc(e.Workers, func(k api.ScoredWorker) bool { return k.Place != nil }) {
			what = "no worker meets the tier's requirements; the open volumes are"
		}
		fmt.Fprintln(out, "\n"+what)
	}
	for _, place := range places {
		fmt.Fprintf(out, "  volume %s on %s\n", strings.Join(on[place], ", "), place)
	}
}

// stranded reports whether too few disks of a volume are up to read it.
func stranded(v api.PlacedVolume) bool {
	down := 0
	for _, m := range v.Members {
		if m.Down {
			down++
		}
	}
	scheme, _ := model.ParseScheme(v.Erasure) // model.Replicated if it has none
	return len(v.Members)-down < scheme.Data()
}

func isMember(members []api.VolumeMember, disk string) bool {
	return slices.ContainsFunc(members, func(m api.VolumeMember) bool { return m.DiskID == disk })
}

// takesWrites reports whether an open volume of the tier is on a disk.
func (e *explanation) takesWrites(disk string) bool {
	for _, v := range e.OpenVolumes {
		if isMember(v.Members, disk) {
			return true
		}
	}
	return false
}

// replicasOf lists the names of the disks, each once, and marks those that are down.
func replicasOf(members []api.VolumeMember) string {
	var names []string
	for _, m := range members {
		name := cmp.Or(m.DiskName, m.DiskID)
		if m.Down {
			name += " (down)"
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return strings.Join(names, ", ")
}

// printPlaced shows volumes and why they are where they are.
func printPlaced(out io.Writer, volumes []api.PlacedVolume) {
	for _, v := range volumes {
		if v.Erasure != "" {
			v.State += ", " + cli.Scheme(v.Erasure, v.PerHost)
		}
		fmt.Fprintf(out, "  volume %d, %s, on %s\n", v.VolumeID, v.State, replicasOf(v.Members))
		if v.Decision != "" {
			fmt.Fprintln(out, "    because: "+v.Decision)
		}
		for _, m := range v.Members {
			// Only a member that was added after the creation of the volume has a cause.
			if m.Cause != "" {
				fmt.Fprintf(out, "    %s came later: %s\n", cmp.Or(m.DiskName, m.DiskID), m.Cause)
			}
		}
	}
}

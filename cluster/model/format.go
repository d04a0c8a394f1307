package model

import (
	"fmt"
	"strconv"
	"strings"
)

// FirstVersion is the version of each format in release 0.1. Lower numbers belong to development builds.
const FirstVersion = 30

// Version02 is the cluster version of release 0.2.
const Version02 = 31

// ClusterVersion is the newest cluster version that this program knows. It is also the version of CatalogFormat.
const ClusterVersion = Version02

// OldestRules is the oldest cluster version whose log entries this program can apply. It reads the rows of older
// versions, but lacks the logic with which they applied commands, so it would compute another state.
const OldestRules = FirstVersion

// Format is the range of versions in which this program reads one kind of data. It writes Oldest unless the cluster
// version allows a newer one, so the previous program can read everything until the upgrade is finalized.
type Format struct {
	Name   string `json:"name"`
	Oldest uint32 `json:"oldest"`
	Newest uint32 `json:"newest"`
}

// The formats are versioned separately. docs/howto/format.md says when to raise which.
var (
	// ContentFormat covers volumes, their records, and disk.yaml.
	ContentFormat = Format{"content", FirstVersion, FirstVersion}
	// CatalogFormat covers the log, snapshots, the archive, and the other files of a data directory.
	CatalogFormat = Format{"catalog", FirstVersion, ClusterVersion}
	// PeerFormat covers the connections between the nodes of a cluster.
	PeerFormat = Format{"peer", FirstVersion, FirstVersion}
	// LinkFormat covers the calls between linked clusters.
	LinkFormat = Format{"link", FirstVersion, FirstVersion}
	// BackupFormat covers backups with content, and the calls that create and restore them.
	BackupFormat = Format{"backup", FirstVersion, FirstVersion}
)

// Formats lists all formats.
var Formats = []Format{ContentFormat, CatalogFormat, PeerFormat, LinkFormat, BackupFormat}

// ReasonFormat marks the errors about versions in this file.
const ReasonFormat = "other_format"

// CheckClusterVersion returns internal if a node that knows versions up to knows cannot take part in a cluster.
func CheckClusterVersion(version, knows uint32) error {
	if version <= knows {
		return nil
	}
	return Errorf(CodeInternal, "upgrade",
		"the cluster is at version %d and this node knows up to %d; upgrade this node", version, knows).
		With(DetailReason, ReasonFormat)
}

// CheckRules returns internal if this program cannot apply the entry at a log index to a catalog of a cluster version.
func CheckRules(version uint32, index uint64) error {
	if version >= OldestRules {
		return nil
	}
	return Errorf(CodeInternal, "upgrade",
		"entry %d belongs to cluster version %d, but this program has only the rules since version %d. Run the "+
			"previous release until its upgrade is finalized and this node has caught up: see "+
			"docs/operations/upgrade.md", index, version, OldestRules).With(DetailReason, ReasonFormat)
}

// Range returns the versions as a peer announces them: "30", or "30-32".
func (f Format) Range() string {
	if f.Oldest == f.Newest {
		return fmt.Sprint(f.Oldest)
	}
	return fmt.Sprintf("%d-%d", f.Oldest, f.Newest)
}

// Check returns invalid_argument unless this program reads a version. what names the data that has it.
func (f Format) Check(op, what string, version uint32) error {
	return f.overlap(op, what, Format{Oldest: version, Newest: version})
}

// CheckRange returns invalid_argument unless this program reads one of the versions in text, which has the form of
// Range. what names the peer or the file that gave the text.
func (f Format) CheckRange(op, what, text string) error {
	first, last, isRange := strings.Cut(text, "-")
	if !isRange {
		last = first
	}
	oldest, badFirst := strconv.ParseUint(first, 10, 32)
	newest, badLast := strconv.ParseUint(last, 10, 32)
	if badFirst != nil || badLast != nil || oldest > newest {
		return f.mismatch(op, what, "an unknown "+f.Name+" format", "Use the program that belongs to it")
	}
	return f.overlap(op, what, Format{Oldest: uint32(oldest), Newest: uint32(newest)})
}

func (f Format) overlap(op, what string, other Format) error {
	var advice string
	switch {
	case other.Oldest > f.Newest:
		advice = "Upgrade this program"
	case other.Newest < FirstVersion:
		advice = "It belongs to a development build, which cannot be upgraded"
	// The version belongs to a release, but to one that this program no longer reads.
	case other.Newest < f.Oldest:
		advice = "Upgrade it to an intermediate release first"
	default:
		return nil
	}
	return f.mismatch(op, what, f.Name+" format "+other.Range(), advice)
}

func (f Format) mismatch(op, what, has, advice string) error {
	return Errorf(CodeInvalidArgument, op,
		"%s has %s, but this program supports %s; nothing was changed. %s: see docs/operations/upgrade.md",
		what, has, f.Range(), advice).With(DetailReason, ReasonFormat)
}

package feed

import (
	"strings"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// Limits of the catalog. All voters must use the same ones, so they change only with the cluster version.
const (
	DefaultKeepSeconds = 7 * 24 * 3600
	MaxKeepSeconds     = 365 * 24 * 3600

	// A change takes about 100 bytes plus its path. It counts against no quota, so each feed reserves its limit in
	// MaxTenantBytes instead.
	DefaultBytes   = 64 << 20
	MinBytes       = 4 << 10
	MaxBytes       = 1 << 30
	MaxTenantBytes = 4 << 30

	MaxPerTenant  = 200
	MaxPerCluster = 10_000
	// MaxNested limits the feeds that contain one path. Each of them stores its own copy of a change.
	MaxNested = 4
)

// Limits of one page of changes.
const (
	MaxPageChanges = 1_000
	MaxPageBytes   = 512 << 10
)

// Check returns invalid_argument unless the fields of a command are valid.
func Check(set *messages.SetFeed) error {
	const op = "set feed"
	if err := model.CheckTenant(set.GetTenant()); err != nil {
		return err
	}
	if err := model.CheckPrefix(set.Prefix); err != nil {
		return err
	}
	switch {
	case !strings.HasSuffix(set.Prefix, "/"):
		return model.Errorf(model.CodeInvalidArgument, op,
			`the prefix of a feed is a directory, and must end with "/", such as "/docs/"`)
	case model.StagingOf(set.Prefix) != "" || model.InReleasesDir(set.Prefix) || model.InRecordsDir(set.Prefix):
		return model.Errorf(model.CodeInvalidArgument, op, "the prefix is reserved, and has no visible files")
	case set.KeepSeconds > MaxKeepSeconds:
		return model.Errorf(model.CodeInvalidArgument, op, "a feed keeps its changes for at most 365 days")
	case set.MaxBytes != 0 && (set.MaxBytes < MinBytes || set.MaxBytes > MaxBytes):
		return model.Errorf(model.CodeInvalidArgument, op, "the size of a feed must be from 4 KiB to 1 GiB")
	}
	return nil
}

// Depth returns the greatest number of prefixes that contain one path.
func Depth(prefixes []string) (most int) {
	for _, inner := range prefixes {
		n := 0
		for _, outer := range prefixes {
			if strings.HasPrefix(inner, outer) {
				n++
			}
		}
		most = max(most, n)
	}
	return most
}

package namespace

import (
	"math"
	"slices"
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// surveyExpiryEntries is the number of log entries after which an abandoned survey is dropped.
const surveyExpiryEntries = 1 << 20

// Survey computes the usage of all tenants from the rows of their files, a part at a time. When a row changes that it
// has passed, it corrects its sums, so that they are exact at the end. It is not part of the state: after a restart the
// survey starts again.
type Survey struct {
	at    string // key of the last row that was added
	moved uint64 // applied index at the last call of Survey
	files uint64
	sums  map[string]*messages.TenantRow // used_bytes and files
}

// chargedTables are the tables whose rows count for quotas, in key order.
var chargedTables = []string{
	table.PrefixBucket, table.PrefixCharge, table.ReleaseKeys.Prefix, table.ReleaseDirs.Prefix, table.Releases.Prefix,
	table.PrefixMultipart, table.PrefixFile,
}

// BeginSurvey starts a survey.
func (c *State) BeginSurvey() {
	c.OpenSurvey = &Survey{moved: c.AppliedIndex, sums: make(map[string]*messages.TenantRow)}
}

// Survey reads the next rows. ok is false if no survey is in progress.
func (c *State) Survey(rows int) (done, ok bool) {
	s := c.OpenSurvey
	if s == nil {
		return false, false
	}
	s.moved = c.AppliedIndex
	for _, prefix := range chargedTables {
		// If s.at is in a later table, this one is complete. Otherwise the survey enters or continues it.
		s.at = max(s.at, prefix)
		if strings.HasPrefix(s.at, prefix) && !s.read(c, prefix, &rows) {
			return false, c.Halted == nil
		}
	}
	return true, c.Halted == nil
}

// read adds the next rows with a key prefix, and reports whether it has reached their end.
func (s *Survey) read(c *State, prefix string, rows *int) (done bool) {
	done = true
	c.AscendFrom(s.at, func(key, value string) bool {
		if !strings.HasPrefix(key, prefix) {
			return false
		}
		if key == s.at { // it was added before
			return true
		}
		if *rows <= 0 {
			done = false
			return false
		}
		*rows--
		s.at = key
		s.count(c, key, value, 1)
		return true
	})
	return done
}

// SurveyResult ends a survey. It returns the numbers of tenants and files, without the system's own, and the tenants
// whose rows differ from the sum of their files, by name.
func (c *State) SurveyResult() (tenants, files uint64, differences []*messages.UsageDifference) {
	s := c.OpenSurvey
	c.OpenSurvey = nil
	for name, t := range c.TenantByName {
		found := s.sums[name]
		delete(s.sums, name)
		if name == model.SystemTenant {
			s.files -= uint64(found.GetFiles())
		} else {
			tenants++
		}
		if t.Row.UsedBytes != found.GetUsedBytes() || t.Row.Files != found.GetFiles() {
			differences = append(differences, &messages.UsageDifference{
				Tenant: name, CountedBytes: t.Row.UsedBytes, CountedFiles: t.Row.Files,
				FoundBytes: found.GetUsedBytes(), FoundFiles: found.GetFiles(),
			})
		}
	}
	for name, found := range s.sums { // of a tenant that has no row
		if found.Files == 0 && found.UsedBytes == 0 {
			continue
		}
		tenants++
		differences = append(differences, &messages.UsageDifference{
			Tenant: name, FoundBytes: found.UsedBytes, FoundFiles: found.Files,
		})
	}
	slices.SortFunc(differences, func(a, b *messages.UsageDifference) int {
		return strings.Compare(a.Tenant, b.Tenant)
	})
	return tenants, s.files, differences
}

// Miscounted runs a complete survey in one call. It is used by checkers.
func (c *State) Miscounted() []*messages.UsageDifference {
	// Keep a survey that is in progress. No row changes during this call, so it misses nothing.
	under := c.OpenSurvey
	c.BeginSurvey()
	c.Survey(math.MaxInt)
	_, _, differences := c.SurveyResult()
	c.OpenSurvey = under
	return differences
}

// Surveyed corrects the survey when a row changes that it has passed. before and after are "" if there is no row.
func (c *State) Surveyed(key, before, after string) {
	s := c.OpenSurvey
	if c.AppliedIndex > s.moved+surveyExpiryEntries {
		c.OpenSurvey = nil
		return
	}
	// The survey will read a row after s.at later, with the value that it has then.
	if key > s.at || !table.Known(key) || !slices.Contains(chargedTables, key[:2]) {
		return
	}
	if before != "" {
		s.count(c, key, before, -1)
	}
	if after != "" {
		s.count(c, key, after, 1)
	}
}

// count adds a row of chargedTables to the sums, or subtracts it.
func (s *Survey) count(c *State, key, value string, sign int64) {
	// Only a shared charge has its tenant at the end of its key, after the id. All table prefixes have the same length,
	// so PrefixFile below stands for any of them.
	if charge := (&messages.SharedChargeRow{}); strings.HasPrefix(key, table.PrefixCharge) &&
		c.Decode(key, value, charge) {
		Sum(s.sums, key[len(table.IDKey(table.PrefixCharge, 0)):]).UsedBytes += sign * charge.Bytes
		return
	}
	tenant, _, _ := strings.Cut(key[len(table.PrefixFile):], "\x00")
	row := table.NewRow(key)
	if !c.Decode(key, value, row) {
		return
	}
	t := Sum(s.sums, tenant)
	charge := ChargeOfRow(row)
	t.Files += sign * charge.Files
	t.UsedBytes += sign * charge.Bytes
	s.files += uint64(sign * charge.Files)
}

// ChargeOfRow returns what a row counts for the tenant with which its name begins.
func ChargeOfRow(row proto.Message) quota.Usage {
	switch row := row.(type) {
	case *messages.FileRow:
		return quota.Charged(row)
	case *messages.MultipartRow:
		return quota.ChargeMultipart(row)
	case *messages.BucketRow:
		return quota.ChargeBucket(row)
	case *messages.ReleaseRow, *messages.ReleaseKeyRow, *messages.ReleaseDirectoryRow:
		return quota.Usage{Files: 1}
	}
	return quota.Usage{}
}

// Sum returns the value for a key, and creates it if needed.
func Sum[K comparable, V any](m map[K]*V, key K) *V {
	if m[key] == nil {
		m[key] = new(V)
	}
	return m[key]
}

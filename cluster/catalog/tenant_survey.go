package catalog

import (
	"math"
	"slices"
	"strings"

	"tiercel/cluster/model"
	"tiercel/cluster/quota"
	"tiercel/messages"
)

// surveyExpiryEntries is the number of log entries after which an abandoned survey is dropped.
const surveyExpiryEntries = 1 << 20

// survey computes the usage of all tenants from the rows of their files, a part at a time. When a row changes that it
// has passed, it corrects its sums, so that they are exact at the end. It is not part of the state: after a restart the
// survey starts again.
type survey struct {
	at    string // key of the last row that was added
	moved uint64 // applied index at the last call of Survey
	files uint64
	sums  map[string]*messages.TenantRow // used_bytes and files
}

// BeginSurvey starts a survey.
func (c *Catalog) BeginSurvey() {
	c.survey = &survey{at: prefixCharge, moved: c.applied, sums: make(map[string]*messages.TenantRow)}
}

// Survey reads the next rows. ok is false if no survey is in progress.
func (c *Catalog) Survey(rows int) (done, ok bool) {
	s := c.survey
	if s == nil {
		return false, false
	}
	s.moved = c.applied
	if s.at < prefixFile {
		if !s.read(c, prefixCharge, &rows) {
			return false, c.halted == nil
		}
		s.at = prefixFile
	}
	return s.read(c, prefixFile, &rows), c.halted == nil
}

// read adds the next rows with a key prefix, and reports whether it has reached their end.
func (s *survey) read(c *Catalog, prefix string, rows *int) (done bool) {
	done = true
	c.ix.Ascend(s.at, func(key, value string) bool {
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
func (c *Catalog) SurveyResult() (tenants, files uint64, differences []*messages.UsageDifference) {
	s := c.survey
	c.survey = nil
	for name, t := range c.tenants {
		found := s.sums[name]
		delete(s.sums, name)
		if name == model.SystemTenant {
			s.files -= uint64(found.GetFiles())
		} else {
			tenants++
		}
		if t.row.UsedBytes != found.GetUsedBytes() || t.row.Files != found.GetFiles() {
			differences = append(differences, &messages.UsageDifference{
				Tenant: name, CountedBytes: t.row.UsedBytes, CountedFiles: t.row.Files,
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
func (c *Catalog) Miscounted() []*messages.UsageDifference {
	under := c.survey
	c.BeginSurvey()
	c.Survey(math.MaxInt)
	_, _, differences := c.SurveyResult()
	c.survey = under
	return differences
}

// surveyed corrects the survey when a row changes that it has passed. before and after are "" if there is no row.
func (c *Catalog) surveyed(key, before, after string) {
	s := c.survey
	if c.applied > s.moved+surveyExpiryEntries {
		c.survey = nil
		return
	}
	if key > s.at || !strings.HasPrefix(key, prefixFile) && !strings.HasPrefix(key, prefixCharge) {
		return
	}
	if before != "" {
		s.count(c, key, before, -1)
	}
	if after != "" {
		s.count(c, key, after, 1)
	}
}

// count adds the row of a file or of a shared charge to the sums, or subtracts it.
func (s *survey) count(c *Catalog, key, value string, sign int64) {
	if charge := (&messages.SharedChargeRow{}); strings.HasPrefix(key, prefixCharge) && c.decode(key, value, charge) {
		sum(s.sums, key[len(idKey(prefixCharge, 0)):]).UsedBytes += sign * charge.Bytes
		return
	}
	tenant, _, _ := strings.Cut(key[len(prefixFile):], "\x00")
	row := &messages.FileRow{}
	if !c.decode(key, value, row) {
		return
	}
	t := sum(s.sums, tenant)
	t.Files += sign
	t.UsedBytes += sign * quota.Charged(row).Bytes
	s.files += uint64(sign)
}

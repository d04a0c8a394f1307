package hub

import (
	"encoding/json"
	"slices"
	"strings"
	"time"

	"tiercel/cluster/access"
	"tiercel/cluster/model"
	"tiercel/httpapi/hub/card"
	"tiercel/httpapi/parse"
	"tiercel/messages"
)

// A page of repositories ends at any of these limits, so it can be short or empty and still have a successor.
const (
	maxScanned   = 50_000 // directories with releases
	maxListTime  = 2 * time.Second
	maxListBytes = 1 << 20
)

// readAhead is the number of releases whose metadata a listing reads at a time.
const readAhead = 4

// sendList answers with one page of the repositories that match a search and that the caller may list.
func (c call) sendList() error {
	s, err := parseSearch(strings.TrimPrefix(c.resource, "/api/"), string(c.Query))
	if err != nil {
		return err
	}
	found, next, err := c.findRepos(s)
	if err != nil {
		return err
	}
	page, examined, err := c.describeRepos(s, found)
	if err != nil {
		return err
	}
	// The page has ended early, so the next one resumes after the last repository that was examined.
	if examined < len(found) {
		next = found[examined-1].position
	}
	if next != "" {
		s.query.Set("cursor", parse.EncodeCursor("", s.prefix, s.query.Get("sort"), next))
		c.HTTP.Response.Header.Set("Link", "<"+c.Origin()+string(c.Path)+"?"+s.query.Encode()+`>; rel="next"`)
	}
	return c.AnswerValue(page)
}

// foundRepo is a repository with its current release, as from releases.Service.Current.
type foundRepo struct {
	position string
	release  *messages.Release
}

// findRepos returns the first repositories after the cursor whose names match, in order. next is the position after
// which there may be more, or "".
func (c call) findRepos(s search) (found []foundRepo, next string, _ error) {
	if err := c.DecideEach(); err != nil {
		return nil, "", err
	}
	parts := []string{s.prefix}
	// Scan only the directories that the caller's grants cover.
	if !c.May(access.Inspect, access.Tree, s.prefix) {
		parts = slices.DeleteFunc(access.Readable(c.Who, s.prefix), func(part string) bool {
			// A part without a final slash is a single file, which cannot hold a repository.
			return !strings.HasSuffix(part, "/") || !c.May(access.Inspect, access.Tree, part)
		})
	}
	ctx := c.Context()
	scanned := 0
	start := s.after
	// The scan is in the order of names. To sort by time, each page must scan all repositories again.
	if s.newestFirst {
		start = ""
	}
	for _, part := range parts {
		if err := c.Authorize(access.Inspect, access.Tree, part); err != nil {
			return nil, "", err
		}
		for after, more := start, true; more; more = after != "" {
			page, err := c.releases.Current(ctx, part, after)
			if err != nil {
				return nil, "", err
			}
			for _, r := range page.Releases {
				at := s.position(r)
				if at > s.after && s.matchesName(r) && c.May(access.List, access.Tree, r.Directory) {
					found = append(found, foundRepo{at, r})
				}
			}
			slices.SortFunc(found, func(a, b foundRepo) int { return strings.Compare(a.position, b.position) })
			// Keep only the first positions. Sorted by time, a later page of the scan can still displace them.
			if n := model.MaxListLimit; len(found) > n {
				next = found[n-1].position
				found = found[:n]
			}
			after = page.Next
			scanned += len(page.Releases)
			switch {
			// In the order of names, the rest of the scan could only add repositories after these.
			case !s.newestFirst && next != "":
				return found, next, nil
			// The scan continues with the next page or the next part.
			case scanned < maxScanned || after == "":
			case s.newestFirst:
				return nil, "", model.Errorf(model.CodeTooLarge, "list repositories",
					"more than %d repositories cannot be sorted by time; name an author, or omit sort", maxScanned)
			default:
				return found, after, nil
			}
		}
	}
	return found, next, nil
}

// describeRepos returns a page of the repositories whose metadata matches. It examines at least one, if there is one.
func (c call) describeRepos(s search, found []foundRepo) (page []json.RawMessage, examined int, _ error) {
	page = []json.RawMessage{}
	var started []func() card.Metadata
	for bytes, began := 0, time.Now(); examined < len(found); examined++ {
		if examined > 0 && (len(page) == s.limit || bytes > maxListBytes || time.Since(began) > maxListTime) {
			break
		}
		// Keep readAhead reads in flight. started[0] belongs to found[examined].
		for _, f := range found[examined+len(started) : min(examined+readAhead, len(found))] {
			started = append(started, c.startMetadata(f.release))
		}
		r := found[examined].release
		m := started[0]()
		started = slices.Delete(started, 0, 1)
		if !s.matches(m) {
			// The repository is left out, although its unread metadata might have matched.
			if m.Incomplete {
				c.HTTP.Response.Header.Set("X-HF-Warning", "listing; the metadata of some repositories could not "+
					"be read in time, so the result may lack them. Try again")
			}
			continue
		}
		if !s.wants("cardData") {
			m.Card = nil
		}
		if !s.wants("config") {
			m.Config = nil
		}
		encoded, err := json.Marshal(c.describeRepo(s.repoOf(r), r, m))
		if err != nil {
			return nil, 0, err
		}
		page = append(page, encoded)
		bytes += len(encoded)
	}
	return page, examined, nil
}

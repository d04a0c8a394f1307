package s3

import (
	"encoding/xml"
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/internal/data/buckets"
	"tiercel/messages"
)

// listOf answers listings from paths, two on each page.
func listOf(entries ...string) func(*messages.List) *messages.ListReply {
	slices.Sort(entries)
	return func(req *messages.List) *messages.ListReply {
		page, last := &messages.ListReply{}, ""
		for _, e := range entries {
			switch {
			case e <= req.After || !strings.HasPrefix(e, req.Prefix):
				continue
			case len(page.Files)+len(page.Prefixes) == 2:
				page.Next = last
			case strings.HasSuffix(e, "/"):
				page.Prefixes, last = append(page.Prefixes, e), e
			default:
				page.Files, last = append(page.Files, &messages.ListedFile{Path: e, Row: &messages.FileRow{}}), e
			}
		}
		return page
	}
}

// buckets follows the pages of ListBuckets, and returns the names.
func (s *site) buckets(query string) (names []string) {
	for token := ""; ; {
		var page struct {
			Names             []string `xml:"Buckets>Bucket>Name"`
			ContinuationToken string
		}
		body := s.want("", "reader", "GET /?"+query+"&continuation-token="+token, "")
		require.NoError(s.t, xml.Unmarshal([]byte(body), &page))
		names, token = append(names, page.Names...), page.ContinuationToken
		if token == "" {
			return names
		}
	}
}

func TestListBuckets_PagesThroughBucketsAndDirectoriesByName(t *testing.T) {
	s := newSite(t)
	s.store.list = listOf("/abc/", "/abc-d/", "/abc.e/", "/Upper/", "/file", "/logs/")
	s.store.buckets = map[string]*bucketRow{"default/logs": {}, "default/abd": {}}
	for _, query := range []string{"max-buckets=1", "max-buckets=2", "max-buckets=10000"} {
		assert.Equal(t, []string{"abc", "abc-d", "abc.e", "abd", "logs"}, s.buckets(query), query)
	}
	assert.Equal(t, []string{"abc", "abc-d", "abc.e"}, s.buckets("max-buckets=1&prefix=abc"))
	assert.Empty(t, s.buckets("prefix=%ff/"))
	s.want("InvalidArgument", "reader", "GET /?continuation-token=%ff", "")
}

func TestListBuckets_ReadsALimitedNumberOfTheFilesAtTheTop(t *testing.T) {
	s, entries := newSite(t), []string{"/aaa/", "/yyy/"}
	s.store.buckets = map[string]*bucketRow{"default/zzz": {}}
	for i := range 10 * buckets.MaxPages {
		entries = append(entries, fmt.Sprint("/file-", i))
	}
	s.store.list, s.store.lists = listOf(entries...), 0
	assert.Equal(t, []string{"aaa", "zzz"}, s.buckets("max-buckets=10"), "created buckets are always listed")
	assert.LessOrEqual(t, s.store.lists, uint64(buckets.MaxPages+1))
	assert.Equal(t, []string{"yyy"}, s.buckets("prefix=y"))
	assert.Contains(t, s.want("", "reader", "GET /?continuation-token=ggg", ""), "<Name>yyy</Name>")
}

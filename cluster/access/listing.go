package access

import (
	"strings"

	"google.golang.org/protobuf/proto"

	"tiercel/messages"
)

// Lister returns one page of a listing.
type Lister func(*messages.List) (*messages.ListReply, error)

// ListWithin returns a page of files or versions as if nothing existed outside of parts, which come from Readable. It
// calls list at most once for each part. req has a limit, and the delimiter "/" or none. The last page may be empty.
func ListWithin(list Lister, req *messages.List, parts []string) (*messages.ListReply, error) {
	out := &messages.ListReply{}
	last := req.After
	for _, part := range parts {
		sub := proto.CloneOf(req)
		// group is the common prefix under which the delimiter hides this part, or "" if its files are listed.
		group := ""
		sub.Prefix = part
		sub.Delimiter = ""
		sub.OnePath = !strings.HasSuffix(part, "/")
		if i := strings.IndexByte(part[len(req.Prefix):], '/'); i >= 0 && req.Delimiter != "" {
			group = part[:len(req.Prefix)+i+1]
		}
		// Skip what has been listed already. A directory that sorts before last is kept if last is inside of it.
		if (group != "" && group <= last) || (part < last && (sub.OnePath || !strings.HasPrefix(last, part))) {
			continue
		}
		sub.Limit -= uint32(len(out.Files) + len(out.Prefixes))
		// The page is full. Whether the remaining parts have files is not known, so the next page may be empty.
		if sub.Limit == 0 {
			out.Next = last
			break
		}
		// One file is enough to show that the group exists.
		if group != "" {
			sub.Limit = 1
		}
		page, err := listPart(list, sub)
		if err != nil {
			return nil, err
		}
		out.Unchecked = out.Unchecked || page.Unchecked
		switch n := len(page.Files); {
		case n == 0:
		case group != "":
			out.Prefixes = append(out.Prefixes, group)
			last = group
		default:
			out.Files = append(out.Files, page.Files...)
			last = page.Files[n-1].Path
		}
		// The part has more files than fit. A group needs no continuation, because it is listed only once.
		if group == "" && page.Next != "" {
			out.Next = page.Next
			out.NextVersion = page.NextVersion
			break
		}
	}
	return out, nil
}

// listPart also implements OnePath for current files, which the catalog does not.
func listPart(list Lister, req *messages.List) (*messages.ListReply, error) {
	if !req.OnePath || req.Of != messages.List_FILES {
		return list(req)
	}
	// A path sorts before all longer paths that begin with it, so it is the first result if it exists.
	req.OnePath = false
	req.Limit = 1
	page, err := list(req)
	one := &messages.ListReply{Unchecked: page.GetUnchecked()}
	if files := page.GetFiles(); len(files) > 0 && files[0].Path == req.Prefix {
		one.Files = files
	}
	return one, err
}

package versions

import (
	"cmp"
	"math"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"tiercel/cluster/catalog/namespace"
	"tiercel/cluster/catalog/table"
	"tiercel/cluster/model"
	"tiercel/messages"
)

// VersioningRules answers a VersioningQuery.
func (c *State) VersioningRules(tenant string, m *messages.VersioningQuery) *messages.VersioningRules {
	all := &messages.VersioningRules{}
	expired := c.ExpiredOf(tenant)
	for _, rule := range c.Rules(tenant, cmp.Or(m.Prefix, "/")) {
		rule = proto.CloneOf(rule)
		// The stored row lacks what follows: the lifecycle rules have the time to keep versions, a removed version
		// moves the start of the complete history, and lock and admin's guard can be inherited from a rule above.
		rule.KeepSeconds = c.Lifecycle[tenant].For(rule.Prefix).KeepSeconds
		rule.CompleteStamp = max(rule.CompleteStamp, expiredBefore(expired, rule.Prefix, math.MaxUint64))
		rule.Lock = c.LockRuleFor(tenant, rule.Prefix)
		rule.ByAdmin = namespace.Enabled(c.AdminRule(tenant, rule.Prefix))
		all.Rules = append(all.Rules, rule)
	}
	return all
}

// FilePage answers a List of files, of versions or of a moment. A moment at which versioning did not keep all files
// below the prefix is refused with conflict.
func (c *State) FilePage(m *messages.List) *messages.ListReply {
	reply := &messages.ListReply{}
	h := history{c: c, m: m, reply: reply, groups: namespace.Lister{Prefix: m.Prefix, Delimiter: m.Delimiter}}
	switch {
	// A DirectoryFile is listed under the name of its directory, which changes the order. Only history.walk can do
	// that.
	case m.Of == messages.List_FILES && m.DirectoryFile == "":
		reply.Files, reply.Prefixes, reply.Next = c.List(m.Tenant, m.Prefix, m.Delimiter, m.After, int(m.Limit))
	case m.Of == messages.List_MOMENT:
		var err error
		if h.stamp, err = c.moment(m); err != nil {
			return &messages.ListReply{Error: messages.FromError(err)}
		}
		// The sign bit marks a stamp instead of a time. Further pages send it back, and so show the same moment.
		reply.AtUnixUs = int64(h.stamp) | math.MinInt64
		h.walk()
	default:
		h.walk()
	}
	return reply
}

// moment returns the stamp for a time, if every file that was below the prefix then is still kept.
func (c *State) moment(m *messages.List) (uint64, error) {
	tenant := m.Tenant
	prefix := cmp.Or(m.Prefix, "/")
	paths := prefix
	if m.OnePath {
		// No path contains this byte, so the gaps and rules of longer paths with the same beginning do not match.
		paths += namespace.OldEnd
	}
	if c.RuleFor(tenant, prefix) == nil {
		return 0, model.Errorf(model.CodeConflict, "list",
			"%s keeps no old versions, so it cannot be read as of one moment; switch them on with: "+
				"tiercel versioning enable DIR", prefix)
	}
	expired := c.ExpiredOf(tenant)
	stamp, err := stampAt(c.TenantByName[tenant].Row.VersionClock, expired.Spans, m.AtUnixUs)
	if err != nil {
		return 0, err
	}
	complete := expiredBefore(expired, paths, stamp)
	for _, rule := range c.Rules(tenant, paths) {
		if complete = max(complete, rule.CompleteStamp); !namespace.Enabled(rule) {
			return 0, model.Errorf(model.CodeConflict, "list",
				"versioning of %s is suspended, so it cannot be read as of one moment; read single versions instead",
				rule.Prefix)
		}
	}
	if stamp < complete {
		return 0, model.Errorf(model.CodeConflict, "list",
			"%s has all versions only since %s: some of the moment asked for were not kept, have expired or were "+
				"deleted; "+
				"ask for a later moment, or for single versions", prefix,
			messages.StampTime(complete).Format(time.RFC3339Nano))
	}
	return stamp, nil
}

// history builds one page from current files and old versions. It walks over names: a name is a path, except that the
// name of a List.directory_file is its directory.
type history struct {
	c      *State
	m      *messages.List
	reply  *messages.ListReply
	groups namespace.Lister
	stamp  uint64 // of a moment
}

// noMoreVersions, as the id below which a walk continues, ends the versions of a name: no id is lower. 0 does that too,
// but also skips the rest of the name's group (the common prefix up to the delimiter).
const noMoreVersions = 1

// walk fills the page, which may be empty although more follow. Its position is a name and an id, with the meaning of
// List.after and List.after_version.
func (h *history) walk() {
	m := h.m
	reply := h.reply
	room := min(cmp.Or(m.Limit, model.MaxListLimit), model.MaxListLimit)
	after := m.After
	below := m.AfterVersion
	// Rows that are not listed also use up the query's work budget. One row is always read, so the cursor advances.
	for first := true; first || !h.c.Exhausted(); first = false {
		name, row := h.next(after, below)
		if row == nil {
			return
		}
		listed, next := h.selectRow(row)
		// A full page ends only when another entry is found, so that the last page has no cursor.
		if listed && room == 0 {
			break
		}
		// The first row of a name is its newest. Only a page that begins within a name has to look that up.
		newest := name != after || (len(reply.Files) == 0 && h.isNewest(name, row))
		after = name
		below = next
		if !listed {
			continue
		}
		room--
		if group := h.groups.Group(name); group != "" {
			reply.Prefixes = append(reply.Prefixes, group)
			after = group
			below = 0
		} else {
			reply.Files = append(reply.Files, &messages.ListedFile{Path: name, Row: row, Newest: newest})
		}
	}
	reply.Next = after
	reply.NextVersion = below
}

func (h *history) isNewest(name string, row *messages.FileRow) bool {
	return h.c.Newest(h.m.Tenant, h.pathOf(name)).VersionID() == row.VersionID()
}

// selectRow reports whether a row belongs on the page, and returns the id below which the versions of its name
// continue.
func (h *history) selectRow(row *messages.FileRow) (listed bool, below uint64) {
	switch {
	case h.m.Of == messages.List_VERSIONS:
		return true, row.VersionID()
	// This is a listing of current files with a DirectoryFile.
	case h.m.Of != messages.List_MOMENT:
		return !row.Old(), noMoreVersions
	// The version is newer than the moment, so the walk continues with older ones. The first other version decides.
	case row.StoredStamp > h.stamp:
		return false, row.VersionID()
	}
	return !row.DeleteMarker && (row.ReplacedStamp == 0 || row.ReplacedStamp > h.stamp), noMoreVersions
}

// next returns the row after a position, or nil at the end.
func (h *history) next(after string, below uint64) (name string, row *messages.FileRow) {
	// The position comes from the client. Its versions are continued only if its name belongs to this listing: it has
	// the prefix, and is in the same key space (plain files, staged files, or files of releases).
	if below > noMoreVersions && strings.HasPrefix(after, cmp.Or(h.m.Prefix, "/")) &&
		namespace.SpaceOf(after) == namespace.SpaceOf(h.m.Prefix) {
		if row := h.c.VersionBefore(h.m.Tenant, h.pathOf(after), below); row != nil {
			return after, row
		}
	}
	from := after + namespace.PastPath
	if group := h.groups.Group(after); group != "" && below == 0 {
		from, _ = table.Successor(group) // UTF-8 has no byte 0xff, so there is one
	}
	name = h.firstName(max(from, h.m.Prefix, "/"))
	if name == "" || !strings.HasPrefix(name, h.m.Prefix) || (h.m.OnePath && name != h.m.Prefix) {
		return "", nil
	}
	return name, h.c.Newest(h.m.Tenant, h.pathOf(name))
}

func (h *history) pathOf(name string) string {
	if strings.HasSuffix(name, "/") {
		return name + h.m.DirectoryFile
	}
	return name
}

// firstName returns the lowest name that is at least from, or "".
func (h *history) firstName(from string) string {
	marker := h.m.DirectoryFile
	for path := h.firstPath(from); path != ""; path = h.firstPath(path + namespace.PastPath) {
		if marker == "" {
			return path
		}
		// The name of a directory comes before all its files, although the path of its marker may not.
		for i := range len(path) {
			dir := path[:i+1]
			if path[i] == '/' && dir >= from && path[i+1:] <= marker && h.firstPath(dir+marker) == dir+marker {
				return dir
			}
		}
		// A marker that gets here is skipped: its name is that of its directory, which is below from.
		if !strings.HasSuffix(path, "/"+marker) {
			return path
		}
	}
	return ""
}

// firstPath returns the lowest path that is at least from and has a row that the listing looks at, or "".
func (h *history) firstPath(from string) string {
	under := func(space string) (path string) {
		root := namespace.FileKey(h.m.Tenant, space)
		if key, _ := h.c.Seek(root + from); strings.HasPrefix(key, root+"/") {
			_, path = namespace.SplitFileKey(key[len(table.PrefixFile):])
		}
		return path
	}
	current := under(namespace.SpaceOf(h.m.Prefix))
	if h.m.Of == messages.List_FILES {
		return current
	}
	// Old versions and delete markers have their own range of keys. A deleted path appears only there.
	if old := under(namespace.OldBegin); current == "" || (old != "" && old < current) {
		return old
	}
	return current
}

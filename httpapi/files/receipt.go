package files

import (
	"cmp"
	"encoding/json"
	"slices"
	"strconv"

	"github.com/valyala/fasthttp"

	"tiercel/cluster/durability"
	"tiercel/cluster/model"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// Receipt is what a write returns and ?receipt repeats: where a version is, and
// how far its copies have come.
type Receipt struct {
	path    string
	row     *messages.FileRow
	volumes []*messages.VolumeRow
	epoch   model.Epoch
	factor  uint32 // the replication factor N
	wanted  uint32 // copies by the tier's row; 0: by the factor
	// placement says why no copies are named: the version was "replaced" since, or where
	// they are is "unknown". Empty: they are named.
	placement string

	extents       []*messages.Extent // all; empty: not known
	away          []string           // disks that cannot be read
	silent        []string           // workers that do not report
	locations     []*messages.NodeLocation
	faults        *messages.Faults
	erasureWanted model.Scheme // as in api.FileEncoding
}

// CopiesWanted is the number of copies of a tier (docs/design.md "Tiers").
func CopiesWanted(tier model.Tier, factor uint32) uint32 {
	switch tier {
	case model.TierCritical:
		return factor + 1
	case model.TierImportant:
		return factor
	}
	return 1
}

// copiesWanted returns the copies of the tier, or fewer if a rule with per_host has asked for that. A scheme with
// several fragments on each host survives the loss of Parity/PerHost hosts, so it counts as Parity/PerHost + 1 copies.
func (r *Receipt) copiesWanted() uint32 {
	wanted := cmp.Or(r.wanted, CopiesWanted(model.Tier(r.row.Tier), r.factor))
	for _, v := range r.volumes {
		if s := v.Scheme(); s.PerHost() > 1 && !v.SharesHosts {
			wanted = min(wanted, uint32(1+s.Parity()/s.PerHost()))
		}
	}
	return wanted
}

// replica is what one disk holds of a file. durable and inSync must hold in each of that disk's volumes.
type replica struct {
	disk            string
	durable, inSync bool
	fragments       bool // it has some records only as fragments
}

// replicas reads the copies of a stored file off the rows of its volumes:
//
//   - a sealed volume: a member is verified against the digest of the whole file, or not there yet;
//   - an open one of tier 1: the write was acknowledged by every member's fsync;
//   - of tier 2: by the primary's, and the log does not know how far the others are;
//   - of tier 3: the primary has it, not yet fsynced;
//   - a coded one counts as the number of copies that survives as many losses: of hosts, or of disks if it was
//     written on a single host.
//
// A copy on a disk or a worker that is known to be down does not count.
func (r *Receipt) replicas() (copies []replica, durable uint32) {
	volumes := r.volumes
	locate := durability.Listed(r.locations, durability.Down{Nodes: r.silent, Disks: r.away})
	for _, v := range volumes {
		tier := model.Tier(v.Tier)
		open := v.State == messages.VolumeState_OPEN
		coded := v.Scheme().Coded()
		inSync := func(v *messages.VolumeRow, m *messages.VolumeMember) bool {
			switch _, up := locate(m.Disk); {
			case !up:
				return false
			case coded:
				return durability.Holds(v, m)
			case open:
				return m == v.Members[0] || tier == model.TierCritical
			}
			return m.Verified
		}
		// A write of tier 3 is acknowledged before its fsync, so it counts as durable only once the volume is sealed.
		synced := !open || tier.Synced()
		durableHere := uint32(0)
		for _, m := range v.Members {
			current := inSync(v, m)
			copies = addReplica(copies, replica{m.Disk, synced && current, current, coded})
		}
		switch {
		// Nothing was fsynced, so no copy is durable.
		case !synced && !coded:
		// The volume was made on a single host, so separate disks count. In both cases, n survived losses equal n+1
		// copies.
		case v.SharesHosts:
			durableHere = uint32(1 + durability.OfMembers(v, locate, inSync)[durability.Disk])
		default:
			durableHere = uint32(1 + r.place().HostsOf(v, locate, inSync))
		}
		// A file is as durable as its weakest volume. The first volume sets the initial value.
		if durable = min(durable, durableHere); v == volumes[0] {
			durable = durableHere
		}
	}
	return copies, durable
}

func addReplica(copies []replica, more replica) []replica {
	for i := range copies {
		if r := &copies[i]; r.disk == more.disk {
			r.durable = r.durable && more.durable
			r.inSync = r.inSync && more.inSync
			r.fragments = r.fragments || more.fragments
			return copies
		}
	}
	return append(copies, more)
}

// Append appends the receipt in the form of docs/api.md "Files".
func (r *Receipt) Append(dst []byte) []byte {
	tier := r.row.Tier
	// TierAsked is 0 if the client has left the tier to the path.
	asked := cmp.Or(r.row.TierAsked, r.row.Tier)
	copies, durable := r.replicas()
	dst = append(dst, `{"path":`...)
	dst = render.AppendJSONString(dst, r.path)
	dst = append(dst, `,"version":`...)
	dst = render.AppendJSONUint(dst, r.row.Version)
	dst = append(dst, `,"epoch":"`...)
	dst = render.AppendJSONUint(dst, r.epoch.Generation)
	dst = append(dst, '.')
	dst = render.AppendJSONUint(dst, r.epoch.Term)
	dst = append(dst, `","size_bytes":`...)
	dst = render.AppendJSONUint(dst, r.row.SizeBytes)
	dst = append(dst, `,"etag":`...)
	dst = appendETagJSON(dst, r.row)
	dst = append(dst, `,"checksum_crc32c":"`...)
	dst = parse.AppendFileChecksum(dst, r.row)
	dst = append(dst, `","tier":{"asked":`...)
	dst = render.AppendJSONUint(dst, uint64(asked))
	dst = append(dst, `,"achieved":`...)
	dst = render.AppendJSONUint(dst, uint64(tier))
	dst = append(dst, `,"copies_wanted":`...)
	dst = render.AppendJSONUint(dst, uint64(r.copiesWanted()))
	dst = append(dst, `,"copies_durable":`...)
	dst = render.AppendJSONUint(dst, uint64(durable))
	if r.licensedLess() {
		dst = append(dst, `,"limited_by":"license"`...)
	}
	if r.placement != "" {
		dst = append(dst, `,"placement":`...)
		dst = render.AppendJSONString(dst, r.placement)
	}
	dst = append(dst, '}')
	if r.encoded() {
		text, _ := json.Marshal(r.Encoding()) // it has only strings, numbers and flags
		dst = append(append(dst, `,"encoding":`...), text...)
	}
	dst = append(dst, `,"replicas":[`...)
	for i, c := range copies {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, `{"worker_id":`...)
		dst = render.AppendJSONString(dst, messages.NodeOf(c.disk))
		dst = append(dst, `,"disk_id":`...)
		dst = render.AppendJSONString(dst, c.disk)
		dst = append(dst, `,"durable":`...)
		dst = strconv.AppendBool(dst, c.durable)
		dst = append(dst, `,"in_sync":`...)
		dst = strconv.AppendBool(dst, c.inSync)
		if c.fragments {
			dst = append(dst, `,"fragments":true`...)
		}
		dst = append(dst, '}')
	}
	dst = append(dst, `],"volume_ids":[`...)
	for i, v := range r.volumes {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = render.AppendJSONUint(dst, v.Id)
	}
	dst = append(dst, `],"modified_at":`...)
	dst = render.AppendJSONTime(dst, r.row.ModifiedUnixMs)
	return append(dst, "}\n"...)
}

// appendETagJSON appends the ETag as a JSON string: its quotes belong to it, so
// that it can be sent back in If-Match as it is.
func appendETagJSON(dst []byte, row *messages.FileRow) []byte {
	dst = append(dst, '"', '\\')
	dst = row.AppendETag(dst)
	// Replace the ETag's closing quote by an escaped one, and then end the string.
	dst[len(dst)-1] = '\\'
	return append(dst, '"', '"')
}

// AnswerReceipt answers a PUT or a copy: 201 for a new path, 200 for a replaced one.
func AnswerReceipt(c *request.Call, path string, reply *messages.PutReply) error {
	r := ReceiptOf(path, reply)
	r.Answer(c, PutStatus(reply))
	return nil
}

// Answer sends the receipt as the response.
func (r *Receipt) Answer(c *request.Call, status int) {
	c.Scratch = r.Append(c.Scratch[:0])
	c.AnswerJSON(status)
	versionHeaders(c, r.row)
}

// ReceiptOf returns the receipt for a file that was just stored.
func ReceiptOf(path string, reply *messages.PutReply) Receipt {
	return Receipt{path: path, row: reply.Row, volumes: reply.Volumes, factor: reply.ReplicationFactor,
		wanted: reply.CopiesWanted, placement: reply.Placement, faults: reply.Faults, away: reply.Faults.GetDisks(),
		extents: reply.Row.GetExtents(), erasureWanted: model.Scheme(reply.ErasureWanted),
		epoch: model.Epoch{Generation: reply.EpochGeneration, Term: reply.EpochTerm}}
}

// PutStatus is 201 for a new path, 200 for a replaced one.
func PutStatus(reply *messages.PutReply) int {
	if reply.GetResult().GetCreated() {
		return fasthttp.StatusCreated
	}
	return fasthttp.StatusOK
}

// versionHeaders sets ETag and X-Storage-Version.
// The ETag has the version with which the content was first stored (VersionID), which can differ from the row's.
func versionHeaders(c *request.Call, row *messages.FileRow) {
	h := &c.HTTP.Response.Header
	var buf [40]byte
	h.SetCanonical(headerETag, row.AppendETag(buf[:0]))
	h.SetCanonical(headerVersion, strconv.AppendUint(buf[:0], row.Version, 10))
}

var (
	headerETag    = []byte("ETag")
	headerVersion = []byte("X-Storage-Version")
)

// licensedLess reports whether a file has fewer copies than its tier wants because the licence limited them when its
// volumes were made.
func (r *Receipt) licensedLess() bool {
	return slices.ContainsFunc(r.volumes, func(v *messages.VolumeRow) bool {
		return v.LicensedCopies > 0 && v.LicensedCopies < r.copiesWanted()
	})
}

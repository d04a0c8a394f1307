package datadir

import (
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"strings"

	"tiercel/cluster/model"
	"tiercel/store/internal/files"
	"tiercel/store/vfs"
)

const (
	nodeFile      = "node.yaml"
	spareNodeFile = "node.spare.yaml" // a copy of nodeFile, for operators
	maxNodeFile   = 256 << 10
	maxRaftID     = math.MaxUint64 >> 1 // Raft reserves the highest ids
	nodeFileTitle = "# Who this node is. Written by tiercel; the checksum covers every field.\n"
)

// MaxPeerHints limits NodeFile.Peers.
const MaxPeerHints = 256

// NodeFile is node.yaml: the durable identity of a node.
type NodeFile struct {
	NodeID    model.NodeID    `yaml:"node_id"`
	ClusterID model.ClusterID `yaml:"cluster_id"` // "" until a joining node is admitted
	RaftID    uint64          `yaml:"raft_id"`    // random, 1 to 2^63-1; a node whose log was lost gets a new one
	// Generation is the newest generation of the cluster that this node knows. It begins with 1.
	Generation   uint64      `yaml:"generation"`
	Incarnation  uint64      `yaml:"incarnation"`   // number of starts, including this one
	HighestEpoch model.Epoch `yaml:"highest_epoch"` // the worker refuses orders of older epochs
	// Joined is true if the node was created to join a cluster. Only 'tiercel cluster init' can make it bootstrap one.
	Joined bool `yaml:"joined,omitempty"`
	// Peers has addresses (host:port) at which other nodes were heard last. The next start tries them; they may be out
	// of date.
	Peers []string `yaml:"peers,omitempty"`
	// Address is the IP address that the node has last chosen to advertise. It is empty if the settings named one.
	Address string `yaml:"address,omitempty"`
	// Fork is the id of Generation, if known. TakenOverAt is set by a takeover: for log entries up to that index this
	// node counts as the only voter.
	Fork        string `yaml:"fork,omitempty"`
	TakenOverAt uint64 `yaml:"taken_over_at,omitempty"`
	// Superseded has the Raft ids of the members that the take-over left behind.
	Superseded []uint64 `yaml:"superseded,omitempty"`
	// HeldLog is true if this node was a member of the log. If its log is lost, it must not vote under its Raft id
	// again.
	HeldLog bool `yaml:"held_log,omitempty"`
	// WithoutLogAt is ignored. Release 0.1.0 sets it on a node that has left the log, and the checksum covers it.
	WithoutLogAt uint64 `yaml:"without_log_at,omitempty"`
	// SupersededBy is the higher generation that this node has met, or 0. The node must not start again with its log.
	SupersededBy uint64 `yaml:"superseded_by,omitempty"`
	// Abandoned is true if that generation is known to come from a takeover, which has ended this node's membership.
	Abandoned bool `yaml:"abandoned,omitempty"`
	// StaleAt is set when this directory was refused as a copy or an old backup, because its node had been started more
	// often elsewhere: it is that number of starts. Later starts of this directory do not make it newer.
	StaleAt uint64 `yaml:"stale_at,omitempty"`
	// RefusedAddress is an address at which this node must not start, because another cluster expects a node there.
	RefusedAddress string `yaml:"refused_address,omitempty"`
	// RestoredDisk says how other nodes noticed that this disk was restored from an older state, or is "". The log may
	// lack entries that this node had confirmed, so it is given up as soon as the other voters are enough.
	RestoredDisk string `yaml:"restored_disk,omitempty"`
	// GaveUpLog says why this node must not take part in the log under its Raft id any more, or is "". The next start
	// sets the log aside and draws a new id.
	GaveUpLog string `yaml:"gave_up_log,omitempty"`
	// ReplacedFrom is the first entry that was committed in the log that was given up and is not in the cluster's log,
	// or 0.
	ReplacedFrom uint64 `yaml:"replaced_from,omitempty"`
	// DisksOf is the cluster of the volumes that a node had before it was admitted. The node joins no other.
	DisksOf model.ClusterID `yaml:"disks_of,omitempty"`
	// Predecessor is the node whose volumes this one has kept, or "".
	Predecessor model.NodeID `yaml:"predecessor,omitempty"`
	// EndsPredecessor is true if a takeover has left the predecessor behind, so that its membership may end when this
	// node joins. It is false if an operator has asked for the new id, perhaps on a copy of a member's directory.
	EndsPredecessor bool `yaml:"ends_predecessor,omitempty"`
	// Mounts and Disks are replaced, never changed in place. Disks is ascending by id.
	Mounts []Mount     `yaml:"mounts,omitempty"`
	Disks  []KnownDisk `yaml:"disks,omitempty"`
}

// RemovedFromLog is the GaveUpLog of a node that has lost its vote, or its place as the standby, to another node.
const RemovedFromLog = "the node was removed from the members of the log"

func (n NodeFile) encode() ([]byte, error) { return encodeYAML(nodeFileTitle, n) }

// decodeNodeFile returns an error if the YAML has an id of a wrong form, or another checksum.
func decodeNodeFile(data []byte) (NodeFile, error) {
	var n NodeFile
	if err := decodeYAML(data, &n); err != nil {
		return NodeFile{}, err
	}
	switch {
	case !isID(string(n.NodeID), "n-"):
		return NodeFile{}, errors.New("node_id is not n- and 16 hexadecimal digits")
	case n.ClusterID != "" && !isID(string(n.ClusterID), "c-"):
		return NodeFile{}, errors.New("cluster_id is not c- and 16 hexadecimal digits")
	case len(n.Peers) > MaxPeerHints:
		return NodeFile{}, fmt.Errorf("peers has more than %d entries", MaxPeerHints)
	case len(n.Superseded) > MaxPeerHints:
		return NodeFile{}, fmt.Errorf("superseded has more than %d entries", MaxPeerHints)
	case n.RaftID == 0 || n.RaftID > maxRaftID:
		return NodeFile{}, errors.New("raft_id is out of range")
	}
	return n, nil
}

// PeekIdentity returns node.yaml without opening the directory. It is empty if the file is missing or damaged, which
// Open reports.
func PeekIdentity(dir fs.FS) NodeFile {
	f, err := dir.Open(nodeFile)
	if err != nil {
		return NodeFile{}
	}
	defer f.Close()
	data, _ := io.ReadAll(io.LimitReader(f, maxNodeFile)) // the checksum detects a short read
	n, _ := decodeNodeFile(data)
	return n
}

func isID(s, prefix string) bool {
	digits, ok := strings.CutPrefix(s, prefix)
	raw, err := hex.DecodeString(digits)
	return ok && err == nil && len(raw) == 8 && digits == strings.ToLower(digits)
}

// NewRaftID draws a Raft id.
func NewRaftID(random io.Reader) (uint64, error) {
	var raw [8]byte
	for {
		if _, err := io.ReadFull(random, raw[:]); err != nil {
			return 0, files.Unavailable(err, "draw a Raft id", "there are no random numbers")
		}
		if id := binary.LittleEndian.Uint64(raw[:]) & maxRaftID; id != 0 {
			return id, nil
		}
	}
}

// newNodeFile draws a new identity, with no start counted yet. A node that joins has no cluster id.
func newNodeFile(random io.Reader, joins bool) (NodeFile, error) {
	var raw [24]byte
	for {
		if _, err := io.ReadFull(random, raw[:]); err != nil {
			return NodeFile{}, err
		}
		id := binary.LittleEndian.Uint64(raw[16:]) & maxRaftID
		if id == 0 {
			continue
		}
		n := NodeFile{
			NodeID: model.NodeID("n-" + hex.EncodeToString(raw[:8])), RaftID: id, Generation: 1, Joined: joins,
		}
		if !joins {
			n.ClusterID = model.ClusterID("c-" + hex.EncodeToString(raw[8:16]))
		}
		return n, nil
	}
}

// newIdentity returns the identity for a directory without data.
func newIdentity(random io.Reader, joins bool, former []DiskFile) (NodeFile, error) {
	n, err := newNodeFile(random, joins)
	if err != nil {
		return n, files.Unavailable(err, "open data directory", "no random numbers for the node's identity")
	}
	err = n.adopt(former)
	return n, err
}

// restoreNodeFile is left to an operator, because the spare can be outdated: it is not synced, and release 0.1.0 does
// not update it.
const restoreNodeFile = "copy " + spareNodeFile + " to node.yaml, or restore it from a backup"

// readNode reads node.yaml, or draws an identity for a directory without data. It writes nothing.
func (d *Dir) readNode(random io.Reader, joins bool, former []DiskFile) error {
	const op = "open data directory"
	data, err := vfs.ReadFile(d.FS, nodeFile, maxNodeFile)
	switch {
	case errors.Is(err, fs.ErrNotExist):
		held, err := d.hasData()
		if err != nil {
			return files.Unavailable(err, op, "the data directory cannot be listed")
		}
		if held != "" {
			return model.Errorf(model.CodeCorrupt, op,
				"node.yaml is missing but %s is there, so this is not a new node; %s", held, restoreNodeFile)
		}
		d.node, err = newIdentity(random, joins, former)
		return err
	case errors.Is(err, vfs.ErrTooLong):
		return model.Errorf(model.CodeCorrupt, op,
			"node.yaml is damaged: it has more than %d bytes; %s", maxNodeFile, restoreNodeFile)
	case errors.Is(err, fs.ErrPermission):
		return files.Unavailable(err, op,
			"node.yaml cannot be read: permission denied; the data directory and the disks must belong to this user")
	case err != nil:
		return files.Unavailable(err, op, "node.yaml cannot be read")
	default:
		if d.node, err = decodeNodeFile(data); err != nil {
			return model.Errorf(model.CodeCorrupt, op, "node.yaml is damaged; %s: %w", restoreNodeFile, err)
		}
	}
	return nil
}

// countStart counts this start in node.yaml. If the cluster was taken over without this node, and the node shall join
// again, it first quarantines the old log and takes a new id.
func (d *Dir) countStart(random io.Reader, joins bool) error {
	if d.node.Abandoned && joins {
		if err := d.setAside(random); err != nil {
			return err
		}
	}
	d.node.Incarnation++
	return d.saveNode(d.node)
}

// UpdateNode changes node.yaml. Identity returns the change only when it is durable. After an error, node.yaml is
// either the old or the new one, and Identity returns the old. Any goroutine may call it.
func (d *Dir) UpdateNode(change func(*NodeFile)) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	next := d.Identity()
	change(&next)
	if err := d.saveNode(next); err != nil {
		return err
	}
	d.nodeMu.Lock()
	defer d.nodeMu.Unlock()
	d.node = next
	return nil
}

// Identity returns a copy of node.yaml as it is on disk.
func (d *Dir) Identity() NodeFile {
	d.nodeMu.Lock()
	defer d.nodeMu.Unlock()
	n := d.node
	n.Peers = append([]string(nil), d.node.Peers...)
	return n
}

// saveNode writes node.yaml. On a full disk it releases the ballast, a file that reserves space (reserve.go), in steps
// until the write succeeds. Afterwards it takes back as much of that space as it can. Without this, a full disk would
// stay full: deleting a volume may need a new epoch to be stored first.
func (d *Dir) saveNode(n NodeFile) error {
	const op = "save node.yaml"
	data, err := n.encode()
	if err != nil {
		return model.Errorf(model.CodeInternal, op, "node.yaml cannot be encoded: %w", err)
	}
	held := d.ballastBytes()
	for { // a worker that cannot store a new epoch accepts no order to delete a volume
		err = files.Unavailable(files.Replace(d.FS, nodeFile, data), op, "node.yaml cannot be written")
		if model.CodeOf(err) != model.CodeClusterFull || !d.releaseBallast() {
			break
		}
	}
	if err == nil {
		d.saveSpare(data)
	}
	if left := d.ballastBytes(); left < held { // the old file has freed the space, and the next write needs it
		_, free, _ := d.FS.Usage()
		_ = d.resizeBallast(min(held, left+free)) // KeepBallast tries again
	}
	return err
}

// saveSpare ignores errors, and does not sync: an election waits for saveNode. The old spare is removed first, so that
// a failure leaves none that is outdated.
func (d *Dir) saveSpare(data []byte) {
	_ = d.FS.Remove(spareNodeFile)
	if f, err := d.FS.Create(spareNodeFile); err == nil {
		_, _ = f.WriteAt(data, 0)
		_ = f.Close()
	}
}

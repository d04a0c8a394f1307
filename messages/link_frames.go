package messages

import (
	"mime"

	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"

	"tiercel/cluster/model"
)

// Between clusters, a LinkCall or LinkAnswer is a sequence of frames, each preceded by its length as a varint. The
// first frame is the message without the bodies of its pieces. One frame for each body follows, so content is never
// copied.
const (
	// MaxLinkBytes bounds the frames of one message: 8 MiB of content, and the attributes of its files.
	MaxLinkBytes = 16 << 20
	// LinkBulkBytes is the size above which a call waits for its turn. Calls without content are smaller.
	LinkBulkBytes = 512 << 10
	// LinkUnreachable is the reason in the details of an error when no node of the other cluster has answered.
	LinkUnreachable = "link_unreachable"
)

// LinkMessage is a call of a link or a backup, or its answer.
type LinkMessage interface {
	proto.Message
	carried() []*LinkPiece
}

func (c *LinkCall) carried() []*LinkPiece   { return c.GetStore().GetPieces() }
func (a *LinkAnswer) carried() []*LinkPiece { return a.GetPieces() }

func (a *BackupAnswer) carried() []*LinkPiece { return a.GetPieces() }

func (c *BackupCall) carried() (pieces []*LinkPiece) {
	for _, r := range c.GetStore().GetRecords() {
		if r.Piece != nil {
			pieces = append(pieces, r.Piece)
		}
	}
	return pieces
}

// EncodeLink returns the frames of m and their total size. They share the bodies of its pieces. No other goroutine may
// use the pieces during the call.
func EncodeLink(m LinkMessage) (chunks [][]byte, size int, err error) {
	// Take the bodies out of m while it is marshalled into the first frame, and restore them afterwards.
	frames := [][]byte{nil}
	for _, p := range m.carried() {
		frames = append(frames, p.Body)
		p.Body = nil
	}
	frames[0], err = proto.Marshal(m)
	for i, p := range m.carried() {
		p.Body = frames[i+1]
	}
	for _, frame := range frames {
		chunks = append(chunks, protowire.AppendVarint(nil, uint64(len(frame))), frame)
		size += protowire.SizeBytes(len(frame))
	}
	return chunks, size, err
}

// DecodeLink reads frames into m, whose pieces then point into data. admit is first asked for the memory that decoding
// takes, and its error is returned. Frames that are malformed or exceed FromOutside are invalid_argument. Unknown
// fields are discarded.
func DecodeLink(data []byte, m LinkMessage, admit func(bytes int64) error) error {
	head, n := protowire.ConsumeBytes(data)
	if n < 0 {
		return errLinkFrames(errMalformed)
	}
	memoryBytes, err := FromOutside.Measure(head, m)
	if err != nil {
		return errLinkFrames(err)
	}
	if err := admit(int64(len(head)) + memoryBytes); err != nil {
		return err
	}
	if err := (proto.UnmarshalOptions{DiscardUnknown: true}).Unmarshal(head, m); err != nil {
		return errLinkFrames(err)
	}
	for _, p := range m.carried() {
		data = data[n:]
		if p.Body, n = protowire.ConsumeBytes(data); n < 0 {
			return errLinkFrames(errMalformed)
		}
		// Limit the capacity, so that an append cannot overwrite the next frame.
		p.Body = p.Body[:len(p.Body):len(p.Body)]
	}
	// data still begins with the last frame that was read, whose length is n. Nothing may follow it.
	if n != len(data) {
		return errLinkFrames(errMalformed)
	}
	return nil
}

func errLinkFrames(cause error) error {
	return model.Errorf(model.CodeInvalidArgument, "link", "the body is not a message of a linked cluster: %v", cause)
}

const linkMediaType = "application/vnd.tiercel.link"

// FramesType returns the media type of the frames of links or backups, with the versions that this program supports.
func FramesType(format model.Format) string { return linkMediaType + "; format=" + format.Range() }

// CheckFramesType reports whether contentType announces frames. If so, it returns an error unless the sender and this
// program share a version of the format.
func CheckFramesType(format model.Format, sender, contentType string) (frames bool, err error) {
	kind, params, _ := mime.ParseMediaType(contentType)
	if kind != linkMediaType {
		return false, nil
	}
	return true, format.CheckRange(format.Name, sender, params["format"])
}

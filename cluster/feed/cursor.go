package feed

import (
	"encoding/binary"
	"encoding/hex"
	"hash/crc32"

	"tiercel/cluster/model"
	"tiercel/messages"
)

// cursorBytes counts the three fields of a cursor and their checksum.
const cursorBytes = 3*8 + 4

// FormatCursor returns the text of a cursor: 56 hex digits. The texts of one feed sort in the order of its changes.
func FormatCursor(c *messages.ChangeCursor) string {
	raw := make([]byte, 0, cursorBytes)
	for _, field := range [...]uint64{c.GetFeed(), c.GetNumber(), c.GetHistory()} {
		raw = binary.BigEndian.AppendUint64(raw, field)
	}
	return hex.EncodeToString(binary.BigEndian.AppendUint32(raw, crc32.ChecksumIEEE(raw)))
}

// ParseCursor is the inverse of FormatCursor. It returns invalid_argument for any other text. The checksum lets a
// client tell a cursor that it has damaged from one that has expired. It is no protection: a reader gains nothing from
// a forged cursor.
func ParseCursor(text string) (*messages.ChangeCursor, error) {
	if raw, err := hex.DecodeString(text); err == nil && len(raw) == cursorBytes {
		field := func(i int) uint64 { return binary.BigEndian.Uint64(raw[8*i:]) }
		if c := (&messages.ChangeCursor{Feed: field(0), Number: field(1), History: field(2)}); FormatCursor(c) == text {
			return c, nil
		}
	}
	return nil, model.Errorf(model.CodeInvalidArgument, "read cursor",
		`the cursor is malformed; pass the field "cursor" of a change or of a response unchanged`)
}

package s3

import (
	"bytes"
	"compress/flate"
	"encoding/base64"
	"encoding/binary"
	"hash/crc32"
	"io"
	"net/http"
	"strconv"
	"strings"

	"tiercel/cluster/model"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

// The metadata of an object says where its parts begin, in the first of these forms that fits.
const (
	// metaPartSize is the size of all parts but the last, which is not larger.
	metaPartSize model.SystemKey = model.MetaHidden + "partsize"
	// metaPartSizes has the size of each part, packed. About 800 sizes fit, and many more if they repeat.
	metaPartSizes model.SystemKey = model.MetaHidden + "partsizes"
	// metaPartExtents has the CRC of the sizes and then the number of extents in each part, packed. A rewrite of the
	// object cuts other extents, and the CRC shows that.
	metaPartExtents model.SystemKey = model.MetaHidden + "partextents"
)

const (
	// metaPartSums has the checksums of the parts, separated by spaces, if they fit, too.
	metaPartSums model.SystemKey = model.MetaHidden + "partsums"
	// maxLayoutBytes leaves the other half of the metadata to clients.
	maxLayoutBytes = model.MaxMetaBytes / 2
)

// addLayout adds the description of its parts to the metadata of an object. What does not fit is left out without an
// error: the object is valid, but may then not be readable by part number.
func addLayout(meta map[string]string, parts []*messages.FileRow, withSums bool) {
	room := min(model.MaxMetaBytes-model.MetaBytes(meta), maxLayoutBytes)
	add := func(name model.SystemKey, value string) bool {
		fits := len(name)+len(value) <= room && len(meta) < model.MaxMetaEntries
		if fits {
			meta[string(name)] = value
			room = room - len(name) - len(value)
		}
		return fits
	}
	var sizes, extents []uint64
	var sums []string
	even := true
	for i, p := range parts {
		sizes = append(sizes, p.SizeBytes)
		sums = append(sums, storedSum(p).value)
		// A row has its extents either inline or, if there are many, in a manifest. One of the two terms is 0.
		extents = append(extents, uint64(len(p.Extents))+p.ManifestExtents)
		even = even && (p.SizeBytes == sizes[0] || (i == len(parts)-1 && p.SizeBytes < sizes[0]))
	}
	if even {
		add(metaPartSize, strconv.FormatUint(sizes[0], 10))
	} else if !add(metaPartSizes, pack(sizes)) {
		add(metaPartExtents, pack(append([]uint64{crcOf(sizes)}, extents...)))
	}
	if withSums {
		add(metaPartSums, strings.Join(sums, " "))
	}
}

// partCount returns the number of parts of an object; 0 if it was stored as a whole.
func partCount(row *messages.FileRow) int { return int(row.Digests.GetParts()) }

// partSizes returns the size of each part of an object. An object that was stored as a whole has one part.
func (r *request) partSizes(row *messages.FileRow) ([]uint64, error) {
	count := partCount(row)
	if count <= 1 {
		return []uint64{row.SizeBytes}, nil
	}
	if size, err := strconv.ParseUint(metaPartSize.In(row.Meta), 10, 64); err == nil {
		sizes := make([]uint64, count)
		for i := range sizes {
			sizes[i] = min(size, row.SizeBytes-uint64(i)*size)
		}
		if addsUpTo(sizes, row.SizeBytes) {
			return sizes, nil
		}
	}
	if sizes := unpack(metaPartSizes.In(row.Meta)); len(sizes) == count && addsUpTo(sizes, row.SizeBytes) {
		return sizes, nil
	}
	// Add up the extents of each part. If the object was rewritten since, the sums differ, and so does their CRC.
	if numbers := unpack(metaPartExtents.In(row.Meta)); len(numbers) == 1+count {
		extents, err := r.Store.Extents(r.ctx, r.Tenant, r.path, row)
		if err != nil {
			return nil, err
		}
		sizes := make([]uint64, count)
		for i, n := range numbers[1:] {
			for ; n > 0 && len(extents) > 0; n, extents = n-1, extents[1:] {
				sizes[i] += extents[0].ContentBytes()
			}
		}
		if crcOf(sizes) == numbers[0] {
			return sizes, nil
		}
	}
	return nil, s3err.Unsupported("the offsets of this object's parts are not known; ask for a range")
}

// addsUpTo reports whether parts have exactly the size of their object. A link may have sent any layout.
func addsUpTo(sizes []uint64, rest uint64) bool {
	for _, size := range sizes {
		if size > rest {
			return false
		}
		rest -= size
	}
	return rest == 0
}

// partSpan returns the bytes of one part.
func (r *request) partSpan(row *messages.FileRow, number int) (s span, err error) {
	sizes, err := r.partSizes(row)
	if err != nil {
		return s, err
	}
	if number > len(sizes) {
		return s, s3err.New(http.StatusRequestedRangeNotSatisfiable, "InvalidPartNumber",
			"The requested partnumber is not satisfiable.").
			With("PartNumberRequested", number).With("ActualPartCount", len(sizes))
	}
	for _, size := range sizes[:number-1] {
		s.from += size
	}
	s.length = sizes[number-1]
	return s, nil
}

// partSums returns the checksum of each part; empty strings if they are not kept.
func partSums(row *messages.FileRow) []string {
	sums := make([]string, partCount(row))
	copy(sums, strings.Fields(metaPartSums.In(row.Meta)))
	return sums
}

func varints(numbers []uint64) (raw []byte) {
	for _, n := range numbers {
		raw = binary.AppendUvarint(raw, n)
	}
	return raw
}

func crcOf(numbers []uint64) uint64 { return uint64(crc32.ChecksumIEEE(varints(numbers))) }

// pack returns numbers as varints, deflated, in base64.
func pack(numbers []uint64) string {
	var packed bytes.Buffer
	// Lower levels store a block without matches as it is, although the sizes of parts have few distinct high bytes.
	w, _ := flate.NewWriter(&packed, flate.BestCompression) // the level is valid, and a buffer takes every write
	_, _ = w.Write(varints(numbers))
	_ = w.Close()
	return base64.StdEncoding.EncodeToString(packed.Bytes())
}

// unpack reverses pack. It returns nil for other text.
func unpack(text string) (numbers []uint64) {
	packed := base64.NewDecoder(base64.StdEncoding, strings.NewReader(text))
	raw, err := io.ReadAll(io.LimitReader(flate.NewReader(packed), maxParts*binary.MaxVarintLen64))
	for err == nil && len(raw) > 0 {
		n, width := binary.Uvarint(raw)
		if width <= 0 {
			return nil
		}
		numbers = append(numbers, n)
		raw = raw[width:]
	}
	return numbers
}

package s3

import (
	"encoding/base64"
	"encoding/binary"
	"encoding/xml"
	"net/http"
	"strings"

	"tiercel/httpapi/s3/checksum"
	"tiercel/httpapi/s3/s3err"
	"tiercel/messages"
)

const (
	sumPrefix = "x-amz-checksum-"
	// The types of checksums: of the whole content, or of the checksums of its parts.
	fullObject, composite = "FULL_OBJECT", "COMPOSITE"
)

// sum is a checksum in base64. A composite one ends with "-" and the number of parts. The zero value is no checksum.
type sum struct {
	algorithm checksum.Algorithm
	value     string
}

func (s sum) kind() string {
	if strings.Contains(s.value, "-") {
		return composite
	}
	return fullObject
}

// MarshalXML writes an element such as ChecksumCRC32, or nothing if there is no value.
func (s sum) MarshalXML(e *xml.Encoder, start xml.StartElement) error {
	if s.value == "" {
		return nil
	}
	start.Name.Local = "Checksum" + s.algorithm.Upper()
	return e.EncodeElement(s.value, start)
}

// storedSum returns the checksum of a file. A file that was not stored by S3 shows its CRC32C.
func storedSum(row *messages.FileRow) sum {
	// The algorithm becomes part of a header's name, and a link may send any.
	if algorithm, known := checksum.Parse(row.Digests.GetChecksumAlgorithm()); known {
		return sum{algorithm, row.Digests.Checksum}
	}
	return sum{checksum.CRC32C, base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, row.Crc32C))}
}

// visibleSum is storedSum for a request that may lack the customer's key. It returns no checksum then.
func (r *request) visibleSum(row *messages.FileRow) sum {
	if _, err := r.sse.Key(row.Encryption.Request()); err != nil {
		return sum{}
	}
	return storedSum(row)
}

// setSum sets the headers of a checksum, unless it has no value. kind may be empty.
func (r *request) setSum(s sum, kind string) {
	if s.value != "" {
		r.setHeader(sumPrefix+string(s.algorithm), s.value)
		r.setHeader(sumPrefix+"type", kind)
	}
}

var errSeveralSums = s3err.InvalidRequest(
	"Expecting a single x-amz-checksum- header. Multiple checksum Types are not allowed.")

func errFieldValue(name string) error {
	return s3err.InvalidRequest("Value for %s header is invalid.", name)
}

func errBadSum(algorithm checksum.Algorithm) error {
	return s3err.New(http.StatusBadRequest, "BadDigest", "The %s you specified did not match the calculated checksum.",
		algorithm.Upper())
}

// sentSum returns the checksum in the headers, or the zero value. ofParts allows a composite one.
func (r *request) sentSum(ofParts bool) (sent sum, err error) {
	for _, f := range r.amz {
		name, found := strings.CutPrefix(f.Name, sumPrefix)
		// These three headers share the prefix, but do not carry a checksum.
		if !found || name == "type" || name == "algorithm" || name == "mode" {
			continue
		}
		algorithm, known := checksum.Parse(name)
		switch {
		case !known:
			return sum{}, s3err.InvalidRequest("The algorithm type you specified in x-amz-checksum- header is invalid.")
		case sent.algorithm != "":
			return sum{}, errSeveralSums
		}
		sent = sum{algorithm, f.Value}
	}
	// The value must be base64 of the right length. Only a composite checksum may add "-" and a number.
	bare, count, counted := strings.Cut(sent.value, "-")
	if sent.algorithm != "" && (!sent.algorithm.Valid(bare) ||
		(counted && (!ofParts || count == "" || strings.Trim(count, "0123456789") != ""))) {
		return sum{}, errFieldValue(sumPrefix + string(sent.algorithm))
	}
	return sent, nil
}

// algorithmIn returns the algorithm that a header names, or "" if the request lacks the header.
func (r *request) algorithmIn(field string) (checksum.Algorithm, error) {
	name := r.field(field)
	algorithm, known := checksum.Parse(name)
	if name != "" && !known {
		return "", s3err.InvalidRequest("Checksum algorithm provided is unsupported. Please try again with any of " +
			"the valid types: [CRC32, CRC32C, CRC64NVME, MD5, SHA1, SHA256, SHA512, XXHASH128, XXHASH3, XXHASH64]")
	}
	return algorithm, nil
}

// sumKind returns the value of x-amz-checksum-type, or "".
func (r *request) sumKind() (string, error) {
	kind := strings.ToUpper(r.field(sumPrefix + "type"))
	if kind != "" && kind != fullObject && kind != composite {
		return "", errFieldValue(sumPrefix + "type")
	}
	return kind, nil
}

package datadir

import (
	"bytes"
	"errors"
	"fmt"
	"hash/crc32"

	"go.yaml.in/yaml/v3"
)

// The last line of node.yaml and disk.yaml is the CRC-32C of all preceding bytes. A program can therefore verify a file
// that has fields of a newer program. It ignores those fields, and drops them when it writes the file again.
const (
	checksumLine      = "checksum: \"%08x\"\n"
	checksumLineBytes = len("checksum: \"01234567\"\n")
)

// encodeYAML returns a file with a comment, the fields of a struct, and their checksum.
func encodeYAML(comment string, fields any) ([]byte, error) {
	body, err := yaml.Marshal(fields)
	data := append([]byte(comment), body...)
	return fmt.Appendf(data, checksumLine, crc32.Checksum(data, castagnoli)), err
}

// decodeYAML is the inverse of encodeYAML. If only the checksum is wrong, it fills in fields and returns an error.
func decodeYAML(data []byte, fields any) error {
	if err := yaml.Unmarshal(data, fields); err != nil {
		return fmt.Errorf("it is not the expected YAML: %w", err)
	}
	end := max(0, len(data)-checksumLineBytes)
	if !bytes.Equal(data[end:], fmt.Appendf(nil, checksumLine, crc32.Checksum(data[:end], castagnoli))) {
		return errors.New("the checksum does not match the fields")
	}
	return nil
}

package s3

import (
	"encoding/base64"
	"encoding/binary"
	"iter"
	"reflect"
	"strings"
	"sync"

	"github.com/aws/aws-sdk-go-v2/service/s3/types"
	"github.com/versity/versitygw/s3api/utils"

	"tiercel/messages"
)

// defaultKind is the checksum that S3 gives an object whose client sent none.
const defaultKind = utils.HashTypeCRC64NVME

// kinds of checksums that clients send. Requests and answers have a field for each, such as ChecksumCRC32.
var kinds = []utils.HashType{
	utils.HashTypeCRC32, utils.HashTypeCRC32C, utils.HashTypeCRC64NVME, utils.HashTypeSha1, utils.HashTypeSha256,
	utils.HashTypeSha512,
	utils.HashTypeMd5, utils.HashTypeXXHASH64, utils.HashTypeXXHASH3, utils.HashTypeXXHASH128,
}

func algorithmOf(kind utils.HashType) types.ChecksumAlgorithm {
	return types.ChecksumAlgorithm(strings.ToUpper(string(kind)))
}

func kindOf(algorithm types.ChecksumAlgorithm) utils.HashType {
	return utils.HashType(strings.ToLower(string(algorithm)))
}

// checksumFields caches the results of fieldsOf by type: finding a field by its name is slow.
var checksumFields sync.Map

// typeField stands for the field ChecksumType among the kinds.
const typeField utils.HashType = "type"

// fieldsOf returns the struct that message points to, and the index of its field for each kind.
func fieldsOf(message any) (reflect.Value, map[utils.HashType]int) {
	value := reflect.ValueOf(message).Elem()
	cached, _ := checksumFields.Load(value.Type())
	index, known := cached.(map[utils.HashType]int)
	if !known {
		index = make(map[utils.HashType]int)
		for field := range value.Type().Fields() {
			if name, found := strings.CutPrefix(field.Name, "Checksum"); found {
				index[utils.HashType(strings.ToLower(name))] = field.Index[0]
			}
		}
		checksumFields.Store(value.Type(), index)
	}
	return value, index
}

// sentChecksums yields the checksums in a request or an answer.
func sentChecksums(message any) iter.Seq2[utils.HashType, string] {
	return func(yield func(utils.HashType, string) bool) {
		value, index := fieldsOf(message)
		for _, kind := range kinds {
			sum, _ := value.Field(index[kind]).Interface().(*string)
			if sum != nil && *sum != "" && !yield(kind, *sum) {
				return
			}
		}
	}
}

// sentChecksum returns the first of sentChecksums; empty: there is none.
func sentChecksum(message any) (kind utils.HashType, sum string) {
	for kind, sum := range sentChecksums(message) {
		return kind, sum
	}
	return "", ""
}

// setChecksum puts the checksum of a file into an answer. A file that was not stored by S3 shows its CRC32C.
func setChecksum(answer any, row *messages.FileRow) {
	kind, sum := storedChecksum(row)
	setSum(answer, kind, sum)
}

// setSum puts a checksum into a request or an answer, unless it is empty.
func setSum(message any, kind utils.HashType, sum string) {
	if sum == "" {
		return
	}
	value, index := fieldsOf(message)
	if i, found := index[kind]; found {
		value.Field(i).Set(reflect.ValueOf(new(sum)))
	}
	if i, found := index[typeField]; found && value.Field(i).Kind() == reflect.String {
		value.Field(i).SetString(string(typeOf(sum)))
	}
}

// typeOf tells whether a checksum is of the whole content, or of the checksums of its parts.
func typeOf(sum string) types.ChecksumType {
	if strings.Contains(sum, "-") {
		return types.ChecksumTypeComposite
	}
	return types.ChecksumTypeFullObject
}

func storedChecksum(row *messages.FileRow) (kind utils.HashType, sum string) {
	if kind, sum, found := strings.Cut(row.Meta[metaChecksum], ":"); found {
		return utils.HashType(kind), sum
	}
	return utils.HashTypeCRC32C, ownChecksum(row.Crc32C)
}

func ownChecksum(crc uint32) string {
	return base64.StdEncoding.EncodeToString(binary.BigEndian.AppendUint32(nil, crc))
}

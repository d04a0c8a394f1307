package quota

import "tiercel/messages"

// ChargeBucket returns what a bucket is charged, or nothing for nil. Its settings count like the metadata of a file.
func ChargeBucket(row *messages.BucketRow) Usage {
	if row == nil {
		return Usage{}
	}
	return Usage{Bytes: int64(max(len(row.Tags), row.SettingsBytes()-freeSystemBytes)), Files: 1}
}

// ChargeMultipart returns what an upload is charged together with its parts, or nothing for nil.
func ChargeMultipart(row *messages.MultipartRow) Usage {
	return Charged(row.GetFile()).Plus(Usage{Bytes: row.GetChargedBytes(), Files: row.GetParts()})
}

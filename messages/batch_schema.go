package messages

import _ "embed"

// BatchSchema is the text of batch.proto, from which clients generate their encoders.
//
//go:embed batch.proto
var BatchSchema string

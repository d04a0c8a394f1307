package audit

import (
	"bytes"
	"encoding/json"
	"strings"

	"tiercel/cluster/access"
	"tiercel/httpapi/api"
	"tiercel/messages/decode"
)

// Limits on the fields of a record.
const (
	maxNameBytes   = 512
	maxDetailBytes = 4 << 10
)

// clean masks the secrets of a record and limits its size. A change keeps its whole body, so that padding
// hides nothing.
func clean(a *api.AuditRecord) {
	long := maxDetailBytes
	body := api.MaxJSONBytes
	switch a.Kind {
	case api.AuditRefusal:
		long = 1 << 10
		body = 1 << 10
	case api.AuditRoutine:
		body = maxDetailBytes
	}
	for _, field := range []*string{&a.RequestID, &a.Identity, &a.Method} {
		*field = access.ForLog(*field, maxNameBytes)
	}
	a.Subject = access.ForLog(a.Subject, long)
	a.Detail = access.ForLog(a.Detail, long)
	// Control characters become spaces. JSON would take six bytes for each, and so multiply the size of the line.
	a.Body = strings.Map(func(r rune) rune { return max(r, ' ') }, access.ForLog(a.Body, body))
}

// encode returns the line of a record.
func encode(a *api.AuditRecord) []byte {
	var line bytes.Buffer
	out := json.NewEncoder(&line)
	out.SetEscapeHTML(false)
	_ = out.Encode(a) // it fails only for a time after the year 9999
	return line.Bytes()
}

// decodeLine reads a line. It returns false if the line is damaged.
func decodeLine(line []byte) (a api.AuditRecord, ok bool) {
	ok = decode.Large.JSON(line, &a) == nil && !a.At.IsZero()
	// A line without a sequence is ordered by its time, which has the same unit.
	if a.Sequence == 0 {
		a.Sequence = a.At.UnixMicro()
	}
	return a, ok
}

// weight estimates the bytes of a record's line.
func weight(a *api.AuditRecord) int {
	bytes := 400 + len(a.Identity) + len(a.Subject) + len(a.Body) + len(a.Detail)
	for _, person := range a.CreatedBy {
		bytes += len(person)
	}
	for _, e := range a.Effects {
		bytes += 70 + len(e.Directory) + len(e.Name) + len(e.Release) + len(e.Before) + len(e.After)
	}
	return bytes
}

// cost returns what a record takes from an allowance. Escapes can make the line longer than its estimate.
func cost(a *api.AuditRecord) int { return max(weight(a), len(encode(a))) }

package refusal

import (
	"maps"
	"slices"
	"strconv"
	"strings"

	"tiercel/cluster/license"
	"tiercel/messages"
)

// New returns the result for a reason. facts are pairs of name and value.
func New(why Reason, facts ...string) *messages.CommandResult {
	details := make(map[string]string, 1+len(facts)/2)
	details[detailReason] = string(why)
	for i := 0; i+1 < len(facts); i += 2 {
		details[facts[i]] = facts[i+1]
	}
	return Explain(&messages.CommandResult{Code: string(refusals[why].code), Details: details})
}

func BadField(name string) *messages.CommandResult { return New("bad_field", "field", name) }

func TooLarge(field string, limit uint64) *messages.CommandResult {
	return New("too_large", "field", field, "limit", Decimal(limit))
}

// Explain adds the sentence to a refusal, because rows do not have it.
func Explain(res *messages.CommandResult) *messages.CommandResult {
	if res.Code == "" {
		return res
	}
	if res.Details[detailReason] == "unlicensed" {
		res.Message = license.Sentence(res.Details)
		return res
	}
	text := refusals[Reason(res.Details[detailReason])].text
	for _, name := range slices.Sorted(maps.Keys(res.Details)) {
		text = strings.ReplaceAll(text, "{"+name+"}", res.Details[name])
	}
	res.Message = text
	return res
}

func Signed(v int64) string { return strconv.FormatInt(v, 10) }

func Decimal(v uint64) string { return strconv.FormatUint(v, 10) }

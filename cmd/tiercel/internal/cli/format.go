package cli

import (
	"cmp"
	"fmt"
	"strings"
	"time"

	"tiercel/node/config"
)

// Count formats a number with its noun: "no file", "1 file", "2 files".
func Count[N ~int | ~int64 | ~uint64](n N, noun string) string {
	switch n {
	case 0:
		return "no " + noun
	case 1:
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// Bytes formats a size: "1.5 MiB".
func Bytes[N ~int64 | ~uint64 | ~float64](n N) string { return config.FormatBytes(int64(n)) }

// Seconds formats a duration, rounded to whole seconds.
func Seconds(s float64) string {
	return time.Duration(s * float64(time.Second)).Round(time.Second).String()
}

// Text returns *s, or "" for nil.
func Text[S ~string](s *S) string { return string(*cmp.Or(s, new(S))) }

// Strings converts a list of named strings.
func Strings[S ~string](list []S) (out []string) {
	for _, s := range list {
		out = append(out, string(s))
	}
	return out
}

// List formats words as "a, b or c".
func List[S ~string](words []S, conjunction string) string {
	if last := len(words) - 1; last > 0 {
		return fmt.Sprintf("%s %s %s", strings.Join(Strings(words[:last]), ", "), conjunction, words[last])
	}
	return string(cmp.Or(words...))
}

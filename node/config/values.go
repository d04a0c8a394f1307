package config

import (
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strconv"
	"strings"
	"time"
)

// This file has the parsers that several settings share. Each stores a valid value in dst, and leaves dst unchanged
// after an error.

const maxLabelBytes = 128

// parseDir accepts any path but the empty one.
func parseDir(dst *string, v string) error {
	if v == "" {
		return errors.New("must name a directory")
	}
	return parsePath(dst, v)
}

// parseOneOf accepts only one of the allowed words.
func parseOneOf(dst *string, v string, allowed ...string) error {
	if slices.Contains(allowed, v) {
		*dst = v
		return nil
	}
	return fmt.Errorf("%q is not one of %s", v, strings.Join(allowed, ", "))
}

// parseLabel accepts up to maxLabelBytes of printable ASCII without spaces. A label may be empty.
func parseLabel(dst *string, v string) error {
	if len(v) > maxLabelBytes {
		return fmt.Errorf("has %d bytes; at most %d are allowed", len(v), maxLabelBytes)
	}
	for _, r := range v {
		if r <= ' ' || r > '~' {
			return fmt.Errorf("%q has a character other than printable ASCII without spaces", v)
		}
	}
	*dst = v
	return nil
}

// parseSize parses a number of bytes, such as 500GiB, that is not below least. It stores "auto" as 0.
func parseSize(dst *int64, v string, least int64) error {
	if v == "auto" {
		*dst = 0
		return nil
	}
	n, err := ParseBytes(v)
	if err != nil {
		return err
	}
	if n < least {
		return fmt.Errorf("%q is too small; the least is %s", v, FormatBytes(least))
	}
	*dst = n
	return nil
}

// parseInterval parses a duration from least to most, both included.
func parseInterval(dst *time.Duration, v string, least, most time.Duration) error {
	d, err := time.ParseDuration(v)
	if err != nil {
		return fmt.Errorf("%q is not a duration; write it with its unit, such as 500ms, 30s or 5m", v)
	}
	if d < least || d > most {
		return fmt.Errorf("%s is out of range; allowed is %s to %s", v, least, most)
	}
	*dst = d
	return nil
}

// parseLevel accepts only the four plain levels. slog itself would also accept texts such as "INFO+2".
func parseLevel(dst *slog.Level, v string) error {
	var word string
	if err := parseOneOf(&word, v, "debug", "info", "warn", "error"); err != nil {
		return err
	}
	return dst.UnmarshalText([]byte(word))
}

func parseBool(dst *bool, v string) error {
	b, err := strconv.ParseBool(v)
	if err != nil {
		return fmt.Errorf("%q is neither true nor false", v)
	}
	*dst = b
	return nil
}

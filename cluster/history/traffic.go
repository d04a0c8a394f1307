package history

import (
	"math/bits"
	"time"

	"tiercel/messages"
)

// RequestKind is the position of a kind of requests in a list of RequestCounts.
type RequestKind int

// The kinds of requests, and their number.
const (
	RESTReads RequestKind = iota
	RESTWrites
	S3Reads
	S3Writes
	RequestKinds
)

// Buckets is the number of buckets for durations: two for each doubling, up to about nine minutes.
const Buckets = 48

// unit is the width of the first buckets.
const unit = 32 * time.Microsecond

// Bucket returns the bucket of a duration.
func Bucket(d time.Duration) int {
	units := uint64(max(d, 0) / unit)
	// As in a floating-point number, shift is the exponent, and the two leading bits choose between its buckets.
	shift := max(0, bits.Len64(units)-2)
	return min(2*shift+int(units>>shift), Buckets-1)
}

// lowest returns the shortest duration of a bucket.
func lowest(bucket int) time.Duration {
	shift := max(0, bucket/2-1)
	return time.Duration(bucket-2*shift) << shift * unit
}

// AddTraffic adds more to sum, which it changes and returns.
func AddTraffic(sum, more []*messages.RequestCounts) []*messages.RequestCounts {
	for kind, m := range more[:min(len(more), int(RequestKinds))] {
		if kind == len(sum) {
			sum = append(sum, &messages.RequestCounts{})
		}
		s := sum[kind]
		s.Errors += m.Errors
		s.Bytes += m.Bytes
		s.LongestMicros = max(s.LongestMicros, m.LongestMicros)
		for bucket, n := range m.Durations[:min(len(m.Durations), Buckets)] {
			if bucket == len(s.Durations) {
				s.Durations = append(s.Durations, 0)
			}
			s.Durations[bucket] += n
		}
	}
	return sum
}

// Requests returns how many requests were counted.
func Requests(c *messages.RequestCounts) (sum uint64) {
	for _, n := range c.Durations {
		sum += n
	}
	return sum
}

// Quantile estimates the duration that a share of the requests did not exceed. The true value is in the same bucket.
func Quantile(c *messages.RequestCounts, share float64) time.Duration {
	longest := time.Duration(c.LongestMicros) * time.Microsecond
	rank := share * float64(Requests(c))
	for bucket, n := range c.Durations {
		if rank < float64(n) {
			width := lowest(bucket+1) - lowest(bucket)
			return min(longest, lowest(bucket)+time.Duration(float64(width)*rank/float64(n)))
		}
		rank -= float64(n)
	}
	return longest
}

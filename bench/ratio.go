package main

import (
	"fmt"
	"math"
	"slices"
)

// ratio is the median of one figure's ratios in paired rounds, and the interval in which the
// true median lies with a probability of 99 %.
type ratio struct {
	Median float64 `json:"median"`
	Low    float64 `json:"low"`
	High   float64 `json:"high"`
}

// minRounds is the fewest rounds that give a 99 % interval.
const minRounds = 8

// ratioOf takes one ratio a round. The interval is that of the sign test: it lies between the
// k-th smallest and the k-th largest, and needs no assumption about how noise is distributed.
func ratioOf(rounds []float64) ratio {
	sorted := slices.Sorted(slices.Values(rounds))
	k := signRank(len(sorted))
	return ratio{Median: median(sorted), Low: sorted[k-1], High: sorted[len(sorted)-k]}
}

// signRank returns the largest k for which fewer than k of n fair coins fall on one given side
// with a probability of 0.5 % at most; 1 if there is none.
func signRank(n int) int {
	probability := math.Pow(0.5, float64(n)) // that exactly k coins do
	sum := probability
	k := 0
	for sum <= 0.005 {
		k++
		probability *= float64(n-k+1) / float64(k)
		sum += probability
	}
	return max(k, 1)
}

func median(values []float64) float64 {
	sorted, n := slices.Sorted(slices.Values(values)), len(values)
	return (sorted[(n-1)/2] + sorted[n/2]) / 2
}

// noise reports whether the interval includes 1, so that the difference is not significant.
func (r ratio) noise() bool { return r.Low <= 1 && r.High >= 1 }

// change is the difference in percent: "+12 %", "−0.4 %".
func (r ratio) change() string {
	percent := 100 * (r.Median - 1)
	sign := "+"
	if percent < 0 {
		sign, percent = "−", -percent
	}
	if percent < 10 {
		return fmt.Sprintf("%s%.1f %%", sign, percent)
	}
	return fmt.Sprintf("%s%.0f %%", sign, percent)
}

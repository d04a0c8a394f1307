package history

import (
	"slices"
	"time"
)

// AllDisks stands for the disks of every type.
const AllDisks = ""

const (
	leastPoints = 12 // of Day: an hour
	staleAfter  = 15 * time.Minute
	horizon     = 5 * 365 * 24 * time.Hour
)

// FullAt forecasts when the free bytes of the disks of a type are used up, from the points of Day.
//
// It compares the median use in the three thirds of the points, and takes the lower of the two rates of growth. So a
// single import, or a worker that was briefly offline, is not a trend. It reports false if use has not grown both
// times, if there is less than an hour of points or no recent one, and if the day is more than five years away.
func FullAt(day Series, diskType string, freeBytes int64, now time.Time) (time.Time, bool) {
	day = Day.Recent(day)
	if len(day) < leastPoints || now.Sub(time.UnixMilli(newest(day).AtUnixMs)).Abs() > staleAfter {
		return time.Time{}, false
	}
	var used, seconds [3]float64
	for i := range used {
		third := day[i*len(day)/3 : (i+1)*len(day)/3]
		used[i] = medianUse(third, diskType)
		seconds[i] = float64(third[len(third)/2].AtUnixMs) / 1000
	}
	perSecond := min((used[1]-used[0])/(seconds[1]-seconds[0]), (used[2]-used[1])/(seconds[2]-seconds[1]))
	if left := float64(freeBytes) / perSecond; perSecond > 0 && left <= horizon.Seconds() {
		return now.Add(time.Duration(left) * time.Second), true
	}
	return time.Time{}, false
}

func medianUse(s Series, diskType string) float64 {
	used := make([]float64, len(s))
	for i, p := range s {
		for _, d := range p.Disks {
			if diskType == AllDisks || d.Type == diskType {
				used[i] += float64(d.UsedBytes)
			}
		}
	}
	slices.Sort(used)
	return used[len(used)/2]
}

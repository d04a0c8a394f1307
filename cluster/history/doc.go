// Package history keeps the main figures of a cluster in constant space: an hour in steps of ten seconds, and a day in
// steps of five minutes. It also forecasts when the disks are full.
//
// It is pure: actors/history brings the time and carries points between nodes. Points are shared and never changed.
// Read first: history.go, then traffic.go and forecast.go.
package history

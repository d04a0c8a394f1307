package admin

import (
	"math"
	"strconv"
	"time"

	"tiercel/cluster/history"
	"tiercel/cluster/warning"
	"tiercel/httpapi/api"
	"tiercel/httpapi/parse"
	"tiercel/httpapi/render"
	"tiercel/httpapi/request"
	"tiercel/messages"
)

// ShowHistory answers GET /cluster/history.
func ShowHistory(c *request.Call) error {
	name, given := c.Params["range"]
	if given && name != "hour" && name != "day" {
		return parse.BadQuery("range takes hour or day, not %q", parse.Clip(name))
	}
	kept, err := c.Env.Gateway.History(c.Context())
	if err != nil {
		return err
	}
	ready, _ := c.Env.Gateway.Ready() // without a master, the local copy gets no new points
	c.SetConsistencyHeader(!ready)
	span := history.Day
	points := kept.GetDay()
	if name == "hour" {
		span = history.Hour
		points = kept.GetHour()
	}
	a := api.History{StepSeconds: int(span.Step.Seconds()), Points: []api.HistoryPoint{}}
	for _, p := range span.Recent(points) {
		a.Points = append(a.Points, newHistoryPoint(p))
	}
	return c.AnswerValue(a)
}

func newHistoryPoint(p *messages.HistoryPoint) api.HistoryPoint {
	a := api.HistoryPoint{
		At: render.Timestamp(p.AtUnixMs), LogicalBytes: p.LogicalBytes, Files: p.Files, DebtBytes: noDebt(),
		Workers: int(p.Workers), HealthyWorkers: int(p.HealthyWorkers),
		REST: api.Traffic{Reads: ratesOf(p, history.RESTReads), Writes: ratesOf(p, history.RESTWrites)},
		S3:   api.Traffic{Reads: ratesOf(p, history.S3Reads), Writes: ratesOf(p, history.S3Writes)},
	}
	for _, d := range p.Disks {
		a.TotalBytes += int64(d.TotalBytes)
		a.UsedBytes += int64(d.UsedBytes)
		a.FreeBytes += int64(d.FreeBytes)
	}
	for i, debt := range p.DebtBytes {
		a.DebtBytes[strconv.Itoa(i+1)] = int64(debt)
	}
	return a
}

func ratesOf(p *messages.HistoryPoint, kind history.RequestKind) (a api.RequestRates) {
	// CoveredMs is the time in which the point's requests were counted. Without it there are no rates.
	if int(kind) >= len(p.Traffic) || p.CoveredMs <= 0 {
		return a
	}
	counts := p.Traffic[kind]
	// rate returns a count per second, rounded to three decimals.
	rate := func(n uint64) float64 { return math.Round(float64(n)*1e6/float64(p.CoveredMs)) / 1000 }
	ms := func(share float64) *float64 {
		return new(float64(history.Quantile(counts, share).Microseconds()) / 1000)
	}
	requests := history.Requests(counts)
	a.PerSecond = rate(requests)
	a.ErrorsPerSecond = rate(counts.Errors)
	a.BytesPerSecond = rate(counts.Bytes)
	if requests > 0 {
		a.P50Ms = ms(0.5)
		a.P99Ms = ms(0.99)
		a.MaxMs = ms(1)
	}
	return a
}

// fullSoon is how near the forecast must be for a warning.
const fullSoon = 3 * 24 * time.Hour

// learnForecast adds to a status when the disks will be full, if the history tells.
func learnForecast(c *request.Call, a *api.ClusterStatus) {
	kept, err := c.Env.Gateway.History(c.Within(debtTimeout))
	if err != nil || a.Capacity == nil {
		return
	}
	for diskType, d := range a.Capacity.ByDiskType {
		if at, ok := history.FullAt(kept.GetDay(), diskType, d.FreeBytes, c.Start); ok {
			d.ForecastFullAt = timeOf(at.UnixMilli())
		}
	}
	at, ok := history.FullAt(kept.GetDay(), history.AllDisks, a.Capacity.FreeBytes, c.Start)
	if !ok {
		return
	}
	a.Capacity.ForecastFullAt = timeOf(at.UnixMilli())
	if left := at.Sub(c.Start); left > 0 && left < fullSoon {
		render.AddWarnings(a, warning.FullSoon.Newf("at the present growth the disks are full within %.0f h; "+
			"delete files, or add capacity or a worker", math.Ceil(left.Hours())))
	}
}

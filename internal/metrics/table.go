package metrics

import (
	"strings"

	"github.com/prometheus/client_golang/prometheus"
)

// Emit adds one series to a scrape. It takes a value for each label of the family.
type Emit func(value float64, labels ...string)

// Family is a metric whose series are read from a T. It is a counter if its name ends in _total, otherwise a gauge.
type Family[T any] struct {
	desc *prometheus.Desc
	kind prometheus.ValueType
	read func(T, Emit)
}

// Many declares a family with any number of series. labels are separated by spaces.
func Many[T any](name, labels, help string, read func(T, Emit)) Family[T] {
	kind := prometheus.GaugeValue
	if strings.HasSuffix(name, "_total") {
		kind = prometheus.CounterValue
	}
	return Family[T]{prometheus.NewDesc(name, help, strings.Fields(labels), nil), kind, read}
}

// One declares a family with exactly one series.
func One[T any, N int | int64 | uint64 | float64](name, help string, read func(T) N) Family[T] {
	return Many(name, "", help, func(from T, emit Emit) { emit(float64(read(from))) })
}

// Bool returns 1 for true and 0 for false.
func Bool(b bool) float64 {
	if b {
		return 1
	}
	return 0
}

// Table returns a collector that calls source once for each scrape. If that returns nil, the families have no series.
func Table[T any](source func() *T, families []Family[*T]) prometheus.Collector {
	return &table[T]{source, families}
}

type table[T any] struct {
	source   func() *T
	families []Family[*T]
}

// Describe implements prometheus.Collector.
func (t *table[T]) Describe(out chan<- *prometheus.Desc) {
	for _, f := range t.families {
		out <- f.desc
	}
}

// Collect implements prometheus.Collector.
func (t *table[T]) Collect(out chan<- prometheus.Metric) {
	from := t.source()
	if from == nil {
		return
	}
	for _, f := range t.families {
		f.read(from, func(value float64, labels ...string) {
			m, err := prometheus.NewConstMetric(f.desc, f.kind, value, labels...)
			if err != nil {
				m = prometheus.NewInvalidMetric(f.desc, err)
			}
			out <- m
		})
	}
}

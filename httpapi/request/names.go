package request

import (
	"cmp"
	"reflect"
	"time"

	"tiercel/cluster/model"
	"tiercel/cluster/names"
	"tiercel/httpapi/render"
	"tiercel/messages"
)

const (
	namesMaxAge  = 5 * time.Second
	namesTimeout = time.Second // after which a response goes out with the old names, or with ids
)

// cachedNames is the newest table of names that this node has read.
type cachedNames struct {
	names.Table
	at time.Time
}

// LearnNames caches the names of the workers in a reply.
func (s *Env) LearnNames(r *messages.ClusterStatusReply) names.Table {
	t := names.Of(r.WorkerNodes, r.Workers)
	s.names.Store(&cachedNames{t, time.Now()})
	return t
}

// named replaces the node and disk ids in a text with names. It reads the workers at most once for each request.
func (c *Call) named(text string) string {
	return names.ID.ReplaceAllStringFunc(text, func(id string) string {
		known := c.Env.names.Load()
		// Refresh the table if it lacks the id or is old, but not if it was refreshed since this request began.
		// Otherwise each id without a name would cost another read.
		if known.at.Before(c.Start) && (known.Name(id) == "" || time.Since(known.at) > namesMaxAge) {
			c.Env.names.Store(&cachedNames{known.Table, time.Now()}) // also if the attempt fails
			if reply, err := c.Env.Gateway.Cluster(c.Within(namesTimeout)); err == nil {
				c.Env.LearnNames(reply)
			}
		}
		return cmp.Or(c.Env.names.Load().Name(id), id)
	})
}

// clientError returns the error that the client sees. Probes and unknown callers see ids in it, not names.
func (c *Call) clientError(err error) *model.Error {
	e := *render.ClientError(err)
	if c.Who != nil && !c.visitor && !c.Route.Needs.Open {
		e.Message = c.named(e.Message)
	}
	return &e
}

// addNames fills the fields of a response that have the tag "names"; package api describes it. v is addressable.
func (c *Call) addNames(v reflect.Value) {
	switch v.Kind() {
	case reflect.Pointer:
		c.addNames(v.Elem())
	case reflect.Slice:
		for i := range v.Len() {
			c.addNames(v.Index(i))
		}
	case reflect.Struct:
		for field, value := range v.Fields() {
			source, tagged := field.Tag.Lookup("names")
			if !tagged {
				c.addNames(value)
				continue
			}
			switch from := v.FieldByName(cmp.Or(source, field.Name)).Interface().(type) {
			case string:
				if to := c.named(from); to != from {
					value.SetString(to)
				}
			case []string:
				to := from[:0:0] // a copy: from may belong to a message
				for _, text := range from {
					to = append(to, c.named(text))
				}
				value.Set(reflect.ValueOf(to))
			}
		}
	}
}

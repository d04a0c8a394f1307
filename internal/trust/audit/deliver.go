package audit

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"strings"
	"time"

	"tiercel/httpapi/api"
	"tiercel/internal/atomicfile"
	"tiercel/internal/env"
	"tiercel/messages/decode"
)

const (
	// deliveredName is the file that says up to which sequence each series was delivered.
	deliveredName = "delivered.json"
	deliveryBytes = 512 << 10
	deliverEvery  = time.Second
	maxRetryPause = 16 * time.Second
	postTimeout   = 15 * time.Second
)

// Collector takes JSON lines. After an error it gets them again.
type Collector func(ctx context.Context, lines []byte) error

// Deliver sends each record to a collector at least once, until ctx ends. It reads the files, so records outlast an
// outage of the collector and a restart of the node.
func (l *Log) Deliver(ctx context.Context, send Collector) {
	sent := l.readDelivered()
	for wait := time.Duration(0); l.env.Sleep(ctx, wait); {
		switch more, err := l.deliver(ctx, send, sent); {
		case err != nil:
			wait = min(max(2*wait, deliverEvery), maxRetryPause)
		case more:
			wait = 0
		default:
			wait = deliverEvery
		}
	}
}

// readDelivered returns the progress of delivery by file name. If that is lost, all records are sent again.
func (l *Log) readDelivered() (sent map[string]int64) {
	text, err := os.ReadFile(filepath.Join(l.dir, deliveredName))
	if err != nil || decode.Large.JSON(text, &sent) != nil || sent == nil {
		return map[string]int64{}
	}
	return sent
}

// deliver sends one batch of each series that has new records, so that no series delays the others for long.
func (l *Log) deliver(ctx context.Context, send Collector, sent map[string]int64) (more bool, failure error) {
	progress := false
	for _, s := range l.allSeries() {
		name := s.fileName()
		if s.newest.Load() <= sent[name] || ctx.Err() != nil {
			continue
		}
		lines, through, gap, err := s.after(sent[name], deliveryBytes)
		if err == nil && len(lines) > 0 {
			err = send(ctx, lines)
		}
		if err != nil {
			failure = err
			l.report(notDelivered, err)
			continue
		}
		if gap {
			l.noteGap(s)
		}
		sent[name] = through
		progress = true
		// A full batch means that the series may have further lines, so the next round begins without a pause.
		more = more || len(lines) >= deliveryBytes
	}
	// If this write is lost, a restarted node only sends some records again.
	if progress {
		text, _ := json.Marshal(sent) // a map of numbers
		saveErr := atomicfile.Replace(filepath.Join(l.dir, deliveredName), append(text, '\n'), 0o600)
		failure = cmp.Or(failure, saveErr)
	}
	l.report(notDelivered, failure)
	return more, failure
}

const notDelivered = "audit records are not delivered to the collector"

// noteGap warns and records that rotation may have removed records of a series before they were delivered.
func (l *Log) noteGap(s *series) {
	l.mu.Lock()
	l.lostAt = l.env.Now()
	l.mu.Unlock()
	// The notice is a routine record of the same owner, and is delivered like any other.
	l.write(l.seriesOf(key{routine, s.owner}), api.AuditRecord{
		At: l.env.Now().UTC(), Name: "node", Affected: s.owner, Route: "deliver", Subject: s.fileName(),
		Outcome: dropped, Detail: "records may have been removed before the collector received them",
	})
}

// ToWriter returns a collector that prints the lines. A blocked writer does not delay a shutdown, unless e is the
// Env of a task.
func ToWriter(e env.Env, w io.Writer) Collector {
	return func(ctx context.Context, lines []byte) error {
		var failure error
		done := make(chan struct{})
		wait := e.Go(func() {
			defer close(done)
			_, failure = w.Write(lines)
		})
		if err := e.Wait(ctx, done); err != nil {
			return err
		}
		wait() // passes a panic on
		return failure
	}
}

// ToURL returns a collector that posts the lines. authFile holds the Authorization header, unless it is "".
func ToURL(endpoint, authFile string) Collector {
	client := &http.Client{
		Timeout: postTimeout,
		// A redirect can turn the POST into a GET, whose success would count as a delivery.
		CheckRedirect: func(*http.Request, []*http.Request) error { return http.ErrUseLastResponse },
	}
	return func(ctx context.Context, lines []byte) error {
		req, err := http.NewRequestWithContext(ctx, http.MethodPost, endpoint, bytes.NewReader(lines))
		if err != nil {
			return err
		}
		req.Header.Set("Content-Type", "application/x-ndjson")
		if authFile != "" {
			value, err := os.ReadFile(authFile)
			if err != nil {
				return err
			}
			req.Header.Set("Authorization", strings.TrimSpace(string(value)))
		}
		resp, err := client.Do(req)
		if withURL, ok := errors.AsType[*url.Error](err); ok {
			err = withURL.Err // the URL may contain a secret
		}
		if err != nil {
			return err
		}
		defer resp.Body.Close()
		_, _ = io.CopyN(io.Discard, resp.Body, 4<<10) // so that the connection is reused
		if resp.StatusCode/100 != 2 {
			return fmt.Errorf("it responds with status %d", resp.StatusCode)
		}
		return nil
	}
}

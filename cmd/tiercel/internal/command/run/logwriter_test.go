package run

import (
	"bufio"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"

	"tiercel/node/config"
)

func TestLogger_DropsAndCountsLinesWhileItsOutputIsBlocked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		reader, writer := io.Pipe()
		log, began := newLogger(config.Server{}, writer), time.Now()
		for range 100 {
			log.Warn("nobody reads")
		}
		assert.Equal(t, logPatience, time.Since(began))

		lines := bufio.NewScanner(reader)
		next := func() string {
			require.True(t, lines.Scan())
			return lines.Text()
		}
		assert.Contains(t, next(), "nobody reads")
		assert.Contains(t, next(), "lines=99")
		go log.Warn("the reader is back")
		assert.Contains(t, next(), "the reader is back")
	})
}

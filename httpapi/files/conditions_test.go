package files

import (
	"net/http"
	"testing"
	"time"

	"github.com/stretchr/testify/assert"
)

func TestDates_OfAllThreeFormsAreTaken(t *testing.T) {
	for _, form := range []string{http.TimeFormat, time.RFC850, time.ANSIC} {
		when := time.Date(2026, 3, 4, 5, 6, 7, 0, time.UTC)
		assert.True(t, when.Equal(parseDate([]byte(when.Format(form)))), form)
	}
}

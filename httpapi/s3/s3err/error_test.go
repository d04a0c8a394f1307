package s3err

import (
	"errors"
	"net/http"
	"testing"

	"github.com/stretchr/testify/assert"

	"tiercel/cluster/model"
)

func TestFrom_TellsAnUnknownOutcomeFromOtherInternalErrors(t *testing.T) {
	unknown := From(model.Errorf(model.CodeOutcomeUnknown, "put", "repeat with the same Idempotency-Key"))
	assert.Equal(t, http.StatusInternalServerError, unknown.Status)
	assert.Equal(t, "InternalError", unknown.Code)
	assert.Contains(t, unknown.Message, "may have taken effect")
	assert.NotEqual(t, unknown.Message, From(errors.New("a bug")).Message)
}

package controller

import (
	"testing"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
)

func TestAQuestionHidesUndeclaredSecrets(t *testing.T) {
	s := &session{c: &Controller{}}
	s.c.Secrets = secret.NewRedactor()
	item := resume.Item{Old: "port=1\npassword=hunter2\n", New: "port=2\npassword=hunter2\n"}
	for _, shown := range append(s.maskItems([]resume.Item{item}), s.shortenItem(item)) {
		assert.NotContains(t, shown.Old+shown.New, "hunter2")
		assert.Contains(t, shown.New, "port=2")
	}
}

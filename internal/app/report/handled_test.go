package report_test

import (
	"testing"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/stretchr/testify/assert"
)

func TestHandledFailuresAreListed(t *testing.T) {
	s := event.Summary{Steps: []event.StepSummary{{Step: "site/reload", Hosts: []event.HostSummary{
		{Host: "a", Status: event.Rescued, Error: "a: exit 1\nits output"},
		{Host: "b", Status: event.Rescued, Error: "exit 1"},
		{Host: "c", Status: event.Failed, Error: "exit 1"},
	}}}}
	assert.Equal(t, []string{"rescued: reload on a, b: exit 1"}, report.HandledFailures(s, "site"))
}

package controller

import (
	"context"
	"testing"
	"time"

	"github.com/pxrun/pxrun/engine/event"
	"github.com/pxrun/pxrun/internal/plan/resume"
	"github.com/stretchr/testify/assert"
)

// continuer is a person who always continues.
type continuer struct {
	Prompter
	asked int
}

func (p *continuer) ChooseOnDoubt(context.Context, *resume.DoubtError) (resume.Choice, error) {
	p.asked++
	return resume.ChoiceContinue, nil
}

func TestAnAnswerCoversOnlyTheDoubtsThatWereShown(t *testing.T) {
	shown := []resume.Item{{Work: "role", Host: "a", New: "replica"}}
	otherValue := []resume.Item{{Work: "role", Host: "a", New: "primary"}}
	more := []resume.Item{shown[0], {Work: "role", Host: "b"}}
	clicked := Request{AutoApprove: true, OnDoubt: resume.ChoiceContinue, Question: QuestionID(shown)}
	for name, tt := range map[string]struct {
		request Request
		found   [][]resume.Item // by the attempts without a choice
		asked   int
		resumed bool
	}{
		"terminal":                  {Request{}, [][]resume.Item{shown, shown}, 1, true},
		"terminal, a further doubt": {Request{}, [][]resume.Item{shown, more, more}, 2, true},
		"flag":                      {Request{OnDoubt: resume.ChoiceStartOver}, nil, 0, true},
		"auto-approve":              {Request{AutoApprove: true}, [][]resume.Item{shown}, 0, false},
		"schedule":                  {Request{Schedule: "weekly"}, [][]resume.Item{shown}, 0, false},
		"page":                      {clicked, [][]resume.Item{shown}, 0, true},
		"page, a further doubt":     {clicked, [][]resume.Item{more}, 0, false},
		"page, another value":       {clicked, [][]resume.Item{otherValue}, 0, false},
	} {
		person := &continuer{}
		c := &Controller{Prompter: person}
		err := c.resolveDoubts(t.Context(), tt.request, func(choice resume.Choice) error {
			if choice != "" {
				return nil
			}
			doubts := tt.found[0]
			tt.found = tt.found[1:]
			return &resume.DoubtError{Doubts: doubts}
		}, func(question *resume.DoubtError) error {
			question.Answers = []resume.Answer{{Choice: resume.ChoiceContinue}}
			return nil
		})
		assert.Equal(t, tt.resumed, err == nil, name)
		assert.Equal(t, tt.asked, person.asked, name)
	}
}

func TestOnlyARecentCrashOrATakeoverIsReplayed(t *testing.T) {
	now := time.Now()
	old := func(body event.Body) event.Event { return event.Event{Time: now.Add(-2 * time.Hour), Body: body} }
	recent := func(body event.Body) event.Event { return event.Event{Time: now, Body: body} }
	start := old(event.RunStarted{Command: "apply"})
	again := recent(event.RunStarted{Command: "resume"})
	planned := recent(event.StepStarted{Planning: true})
	changed := recent(event.ChangeStarted{})
	failed := recent(event.RunDone{Status: event.Failed})
	for name, tt := range map[string]struct {
		events              []event.Event
		byPerson, automatic bool
	}{
		"recent crash":                    {[]event.Event{start, changed}, true, true},
		"old crash":                       {[]event.Event{start}, false, true},
		"failure":                         {[]event.Event{start, changed, failed}, false, false},
		"failure, killed at the prompt":   {[]event.Event{start, failed, again, planned}, false, false},
		"old crash, killed at the prompt": {[]event.Event{start, again, planned}, false, true},
		"failure, crash of the resume":    {[]event.Event{start, failed, again, changed}, true, true},
	} {
		assert.Equal(t, tt.byPerson, directlyFollowsCrash(tt.events, false, now), name)
		assert.Equal(t, tt.automatic, directlyFollowsCrash(tt.events, true, now), name)
	}
}

package fleet

import (
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/app/controller"
	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/plan/resume"
)

// ResumeRequest is what a person may add to a resume.
type ResumeRequest struct {
	Overrides
	OnDoubt  string `json:"on_doubt,omitempty" doc:"The answer to the run's 'resume_question': 'continue' or 'start-over'."`
	Question string `json:"question,omitempty" doc:"The value of 'resume_question.id'. If the doubts have changed since, the answer is not used."`
}

func (r ResumeRequest) choice() (resume.Choice, error) {
	choice, err := controller.ParseChoice(r.OnDoubt)
	if err != nil {
		return "", fail(ErrInvalid, "on_doubt: %v", err)
	}
	if choice != "" && r.Question == "" {
		return "", fail(ErrInvalid, "the answer must include the question's ID")
	}
	return choice, nil
}

// ResumeQuestion has the doubts for which the latest resume of a run was refused. Only this server's memory has it.
type ResumeQuestion struct {
	ID      string          `json:"id"`
	Doubts  []resume.Item   `json:"doubts"`
	Answers []resume.Answer `json:"answers,omitempty"`
	// Overrides are those of the refused resume, without secrets. An answer must repeat them.
	Overrides Overrides `json:"-"`

	offset string // of the run; any later event outdates the question
}

// keepQuestion stores the doubts of a refused resume, since the refusal may come after the caller has stopped waiting.
func (f *Fleet) keepQuestion(id string, r controller.Request, asked *resume.DoubtError) error {
	run, err := f.Run(id)
	if err != nil {
		return err
	}
	question := &ResumeQuestion{ID: controller.QuestionID(asked.Doubts), Overrides: Overrides{Accept: r.Accept}, offset: run.Offset}
	question.Doubts = redacted(f, asked.Doubts)
	question.Answers = redacted(f, asked.Answers)
	public := f.publicArguments(PlanRequest{Site: run.Site, Runbook: run.Runbook, Arguments: r.Arguments})
	for _, name := range slices.Sorted(maps.Keys(public)) {
		question.Overrides.Arguments = append(question.Overrides.Arguments, name+"="+public[name])
	}
	f.questions.Store(id, question)
	f.changes.notify()
	return fail(ErrDoubt, "run %s cannot be resumed without a choice. Nothing was changed. Answer the run's resume_question", id)
}

func (f *Fleet) withQuestion(run RunDetail) RunDetail {
	stored, _ := f.questions.Load(run.ID)
	if question, ok := stored.(*ResumeQuestion); ok && run.CanResume && question.offset == run.Offset {
		run.ResumeQuestion = question
	}
	return run
}

// secretArguments names the arguments of a run that its record withholds.
func secretArguments(run journal.Meta) (names []string) {
	for _, entry := range run.Withheld {
		if name, ok := strings.CutPrefix(entry, "--arg "); ok {
			names = lists.AppendNew(names, name)
		}
	}
	return names
}

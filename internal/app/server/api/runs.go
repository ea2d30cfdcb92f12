package api

import (
	"net/http"
	"strconv"

	"github.com/pxrun/pxrun/engine"
	"github.com/pxrun/pxrun/internal/app/report"
	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

func (h handlers) runOperations() []operation {
	return []operation{
		typed(get("/runs", "listRuns", "The runs of all controllers, newest first."), h.listRuns),
		typed(get("/runs/{run}", "getRun", "A run's progress, the safety checks that block it, and any question that needs an answer."),
			func(r *http.Request, _ none) (fleet.RunDetail, error) { return h.Fleet.Run(r.PathValue("run")) }),
		typed(get("/runs/{run}/report", "getRunReport", "A run's timeline, results, migrations and gates."),
			func(r *http.Request, _ none) (*report.Page, error) { return h.Fleet.Report(r.PathValue("run")) }),
		typed(get("/runs/{run}/plan", "getRunPlan", "The plan that was approved for a run."),
			func(r *http.Request, _ none) (*engine.Plan, error) { return h.Fleet.RunPlan(r.PathValue("run")) }),
		typed(get("/runs/{run}/logs", "listLogs", "The host logs of a run."), h.listLogs),
		typed(get("/runs/{run}/logs/{host}", "getLog", "A part of a host's log. The default is the end of the log."), h.readLog),
		h.eventsOperation(),
		typed(post("/runs/{run}/answer", "answerRun", "run.answer", "Approve or refuse a run's pending question."), h.answerRun),
		typed(post("/runs/{run}/cancel", "cancelRun", "run.cancel", "Ask a run to stop.").async(), h.cancelRun),
		typed(post("/runs/{run}/resume", "resumeRun", "run.resume",
			"Continue an unfinished run. To pass arguments or accept problems, you need the role 'administer'.").async(),
			h.resumeRun),
	}
}

type runQuery struct {
	Site     string `json:"site,omitempty"`
	Cluster  string `json:"cluster,omitempty"`
	Runbook  string `json:"runbook,omitempty"`
	Schedule string `json:"schedule,omitempty"`
	Status   string `json:"status,omitempty" doc:"List only runs with this status or state, such as 'failed' or 'waiting'. The value 'running' also matches waiting and stopping runs."`
	Text     string `json:"q,omitempty" doc:"Text to search for in a run's ID, names and user."`
	Before   string `json:"before,omitempty" doc:"To get the next page, pass the value of the field 'next' from the previous response."`
	Limit    int    `json:"limit,omitempty" min:"1" max:"500" doc:"The maximum number of runs to return. The default is 50."`
}

func (h handlers) listRuns(_ *http.Request, q runQuery) (fleet.RunPage, error) {
	return h.Fleet.Runs(fleet.RunQuery(q)), nil
}

type logList struct {
	Logs []fleet.HostLog `json:"logs"`
}

func (h handlers) listLogs(r *http.Request, _ none) (logList, error) {
	logs, err := h.Fleet.Logs(r.PathValue("run"))
	return logList{logs}, err
}

type logQuery struct {
	From   *int64 `json:"from,omitempty" min:"0" doc:"Read forward from this byte."`
	To     *int64 `json:"to,omitempty" min:"0" doc:"Read backward from this byte. Cannot be combined with the parameter 'from'."`
	Length int64  `json:"length,omitempty" min:"1" max:"1048576" doc:"The maximum number of bytes to read. The default is 65536."`
}

func (h handlers) readLog(r *http.Request, q logQuery) (fleet.LogWindow, error) {
	run, host := r.PathValue("run"), r.PathValue("host")
	switch {
	case q.From != nil && q.To != nil:
		return fleet.LogWindow{}, invalid(`specify "from" or "to", not both`)
	case q.To != nil:
		return h.Fleet.LogBefore(run, host, *q.To, q.Length)
	case q.From != nil:
		return h.Fleet.Log(run, host, *q.From, q.Length)
	}
	return h.Fleet.Log(run, host, -1, q.Length)
}

type runAnswer struct {
	Question string `json:"question" doc:"The ID of the question, from the run's field 'question.id'. If the question is no longer pending, the server returns HTTP status 409."`
	Approve  bool   `json:"approve"`
}

func (h handlers) answerRun(r *http.Request, in runAnswer) (none, error) {
	access.Note(r.Context(), "question", in.Question)
	access.Note(r.Context(), "approve", strconv.FormatBool(in.Approve))
	return none{}, h.Fleet.Answer(r.Context(), caller(r), r.PathValue("run"), in.Question, in.Approve)
}

type cancellation struct {
	Now bool `json:"now,omitempty" doc:"Stop immediately, like pressing Ctrl-C twice."`
}

func (h handlers) cancelRun(r *http.Request, in cancellation) (none, error) {
	access.Note(r.Context(), "now", strconv.FormatBool(in.Now))
	return none{}, h.Fleet.Cancel(r.Context(), caller(r), r.PathValue("run"), in.Now)
}

func (h handlers) resumeRun(r *http.Request, in fleet.ResumeRequest) (fleet.Started, error) {
	if err := admitOverrides(r, in.Overrides); err != nil {
		return fleet.Started{}, err
	}
	if in.OnDoubt != "" {
		access.Note(r.Context(), "on_doubt", in.OnDoubt)
	}
	return h.Fleet.Resume(r.Context(), caller(r), r.PathValue("run"), in)
}

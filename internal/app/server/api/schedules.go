package api

import (
	"net/http"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
)

type scheduleList struct {
	Schedules  []fleet.Schedule  `json:"schedules"`
	SiteErrors map[string]string `json:"site_errors,omitempty" doc:"The errors of the sites that do not load, by site. Their schedules are missing from the list."`
}

type rolloutList struct {
	Rollouts []fleet.Rollout `json:"rollouts"`
}

func (h handlers) scheduleOperations() []operation {
	const one = "/sites/{site}/schedules/{schedule}"
	return []operation{
		typed(get("/schedules", "listSchedules", "All schedules with their next and past runs."), h.listSchedules),
		typed(get("/rollouts", "listRollouts", "The progress of upgrades in waves: versions, stages, next upgrades, and why a wave is on hold."),
			func(*http.Request, none) (rolloutList, error) { return rolloutList{h.Fleet.Rollouts()}, nil }),
		typed(get(one, "getSchedule", "One schedule."),
			func(r *http.Request, _ none) (fleet.Schedule, error) {
				return h.Fleet.Schedule(r.PathValue("site"), r.PathValue("schedule"))
			}),
		typed(post(one+"/pause", "pauseSchedule", "schedule.pause", "Pause a schedule. All controllers then skip its runs."), h.pauseSchedule),
		typed(post(one+"/resume", "resumeSchedule", "schedule.resume", "Lift a pause."),
			func(r *http.Request, _ none) (fleet.Schedule, error) {
				return h.Fleet.ResumeSchedule(r.Context(), caller(r), r.PathValue("site"), r.PathValue("schedule"))
			}),
		typed(post(one+"/answer", "answerSchedule", "schedule.answer", "Approve or refuse one scheduled run."), h.answerSchedule),
		typed(post(one+"/start", "startSchedule", "schedule.start", "Run a schedule now.").async(), h.startSchedule),
	}
}

func (h handlers) listSchedules(*http.Request, none) (scheduleList, error) {
	list := scheduleList{Schedules: h.Fleet.Schedules(), SiteErrors: map[string]string{}}
	for _, site := range h.Fleet.Sites() {
		if site.Error != "" {
			list.SiteErrors[site.Name] = site.Error
		}
	}
	return list, nil
}

type schedulePause struct {
	Until  string `json:"until,omitempty" doc:"The end of the pause: a date, a time or a duration. If omitted, the pause lasts until the schedule is resumed."`
	Reason string `json:"reason,omitempty"`
}

func (h handlers) pauseSchedule(r *http.Request, in schedulePause) (fleet.Schedule, error) {
	access.Note(r.Context(), "until", in.Until)
	return h.Fleet.PauseSchedule(r.Context(), caller(r), r.PathValue("site"), r.PathValue("schedule"), in.Until, in.Reason)
}

type scheduleAnswer struct {
	Due     time.Time `json:"due" doc:"The schedule's question.due."`
	Approve bool      `json:"approve"`
}

func (h handlers) answerSchedule(r *http.Request, in scheduleAnswer) (fleet.Schedule, error) {
	access.Note(r.Context(), "due", in.Due.Format(time.RFC3339))
	access.Note(r.Context(), "approve", strconv.FormatBool(in.Approve))
	return h.Fleet.AnswerSchedule(r.Context(), caller(r), r.PathValue("site"), r.PathValue("schedule"), in.Due, in.Approve)
}

type scheduleStart struct {
	Force bool `json:"force,omitempty" doc:"Start the run even if a blackout, a pause or the schedule's 'after' block forbids it. Needs the role 'administer'."`
}

func (h handlers) startSchedule(r *http.Request, in scheduleStart) (fleet.Started, error) {
	if in.Force {
		access.Note(r.Context(), "force", "true")
		if err := needAdminister(r, "force"); err != nil {
			return fleet.Started{}, err
		}
	}
	started, err := h.Fleet.StartSchedule(r.Context(), caller(r), r.PathValue("site"), r.PathValue("schedule"), in.Force)
	access.Note(r.Context(), "run", started.Run)
	return started, err
}

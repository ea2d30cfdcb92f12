package web

import (
	"net/http"
	"net/url"
	"strconv"
	"time"

	"github.com/pxrun/pxrun/internal/app/journal"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
)

const tailEvery = time.Second

type logData struct {
	fleet.LogWindow
	Run  fleet.Run
	Logs []fleet.HostLog
	// Tail says that the window moves with the end of the log, and Backward that it is read from its end.
	Tail, Backward bool
}

// Length is that of the window.
func (d logData) Length() int64 { return d.To - d.From }

// Percent is where in the log the window begins.
func (d logData) Percent() int64 { return 100 * d.From / max(d.Size, 1) }

func (p *Pages) log(r *http.Request) (view, error) {
	anchor, at, err := logPosition(r.URL.Query())
	if err != nil {
		return view{}, err
	}
	run, err := p.fleet.Run(r.PathValue("run"))
	if err != nil {
		return view{}, err
	}
	d := logData{Run: run.Run, Tail: anchor == "", Backward: anchor == "" || anchor == "to"}
	if d.Logs, err = p.fleet.Logs(run.ID); err != nil {
		return view{}, err
	}
	d.LogWindow, err = p.logWindow(run.ID, r.PathValue("host"), anchor, at)
	v := view{template: "log", Tab: "runs", Title: "Log of " + d.Host, Data: d, static: !d.Tail}
	if run.State == journal.Running {
		v.poll = tailEvery
	}
	return v, err
}

// logPosition reads which window is wanted. Without an anchor it is the last.
func logPosition(query url.Values) (anchor string, at int64, err error) {
	for _, anchor := range []string{"from", "to", "percent"} {
		if !query.Has(anchor) {
			continue
		}
		if at, err = strconv.ParseInt(query.Get(anchor), 10, 64); err != nil || at < 0 {
			return "", 0, httpstatus.Errorf(http.StatusBadRequest, "The log position must be a whole number, 0 or more.")
		}
		return anchor, at, nil
	}
	return "", -1, nil
}

func (p *Pages) logWindow(run, host, anchor string, at int64) (fleet.LogWindow, error) {
	switch anchor {
	case "to":
		return p.fleet.LogBefore(run, host, at, 0)
	case "percent":
		first, err := p.fleet.Log(run, host, 0, 0)
		if err != nil || at == 0 {
			return first, err
		}
		return p.fleet.LogBefore(run, host, first.Size*min(at, 100)/100+first.To, 0) // so that it begins with a line
	}
	return p.fleet.Log(run, host, at, 0)
}

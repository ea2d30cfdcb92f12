// Package api is the server's interface for programs: JSON under /api/v1, the webhook's endpoint, and /metrics. Routes, request
// checks and the OpenAPI document all come from one list of operations and their Go types.
package api

//go:generate go test -vet=off . -run TestSchemaInDocsIsCurrent -write-docs

import (
	"cmp"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/app/server/access"
	"github.com/pxrun/pxrun/internal/app/server/fleet"
	"github.com/pxrun/pxrun/internal/app/server/httpstatus"
	"github.com/pxrun/pxrun/internal/app/server/webhook"
	"github.com/pxrun/pxrun/internal/base/lists"
)

// Config is what the API serves.
type Config struct {
	Fleet    *fleet.Fleet
	Audit    *access.Audit
	Webhooks *webhook.Receiver
}

type handlers Config

// Routes lists the routes for the server to mount.
func Routes(cfg Config) []access.Route {
	return lists.Map(handlers(cfg).operations(), func(op operation) access.Route { return op.Route })
}

func (h handlers) operations() []operation {
	return slices.Concat(h.siteOperations(), h.runOperations(), h.planOperations(), h.scheduleOperations(), h.webhookOperations(), h.serverOperations())
}

func (h handlers) serverOperations() []operation {
	document := sync.OnceValues(func() (object, error) { return openAPI(h.operations()) })
	return []operation{
		typed(get("/openapi.json", "getSchema", "This document."),
			func(*http.Request, none) (object, error) { return document() }),
		typed(get("/me", "getMe", "The name and role of the caller."),
			func(r *http.Request, _ none) (access.Person, error) { return access.PersonOf(r.Context()), nil }),
		typed(get("/audit", "listAudit", "The latest audit log entries, newest first.").needs(access.Administer),
			func(_ *http.Request, q auditQuery) (auditList, error) {
				entries, err := h.Audit.Recent(cmp.Or(q.Limit, 100))
				return auditList{entries}, err
			}),
		h.changesOperation(),
		h.metricsOperation(),
	}
}

type auditQuery struct {
	Limit int `json:"limit,omitempty" min:"1" max:"1000" doc:"The maximum number of entries to return. The default is 100."`
}

type auditList struct {
	Entries []access.Entry `json:"entries"`
}

const (
	prefix    = "/api/v1"
	mediaJSON = "application/json"
)

// operation is a route with its description.
type operation struct {
	access.Route
	id, summary string
	// status and media are those of success.
	status int
	media  string
	// query, body and response may be nil.
	query, body, response reflect.Type
	// headers describes request headers, and events has the type of each server-sent event's data.
	headers map[string]string
	events  map[string]reflect.Type
}

// none is an input or an output without fields.
type none struct{}

func get(path, id, summary string) operation {
	route := access.Route{Pattern: "GET " + prefix + path, Role: access.Look}
	return operation{Route: route, id: id, summary: summary, status: http.StatusOK, media: mediaJSON}
}

func post(path, id, act, summary string) operation {
	route := access.Route{Pattern: "POST " + prefix + path, Role: access.Operate, Act: act}
	return operation{Route: route, id: id, summary: summary, status: http.StatusOK, media: mediaJSON}
}

func (op operation) needs(role access.Role) operation {
	op.Role = role
	return op
}

// async marks an operation whose work continues after the response.
func (op operation) async() operation {
	op.status = http.StatusAccepted
	return op
}

// typed completes an operation with its handler. In is the query of a GET, or the body of a POST.
func typed[In, Out any](op operation, handle func(*http.Request, In) (Out, error)) operation {
	op.response = reflect.TypeFor[Out]()
	return raw(op, func(w http.ResponseWriter, r *http.Request, in In) error {
		out, err := handle(r, in)
		if err != nil {
			return err
		}
		return writeJSON(w, op.status, out)
	})
}

// raw is typed for a handler that writes its own response. Once it has begun to, it must return no error.
func raw[In any](op operation, handle func(http.ResponseWriter, *http.Request, In) error) operation {
	decode := decodeBody
	if strings.HasPrefix(op.Pattern, http.MethodGet) {
		op.query, decode = reflect.TypeFor[In](), decodeQuery
	} else {
		op.body = reflect.TypeFor[In]()
	}
	op.Handler = fallible(func(w http.ResponseWriter, r *http.Request) error {
		var in In
		if err := decode(r, &in); err != nil {
			return err
		}
		return handle(w, r, in)
	})
	return op
}

func caller(r *http.Request) string { return access.PersonOf(r.Context()).Name }

// needAdminister guards an option that needs a higher role than its route.
func needAdminister(r *http.Request, option string) error {
	if p := access.PersonOf(r.Context()); !p.May(access.Administer) {
		return httpstatus.Errorf(http.StatusForbidden, "%q needs the role %s; your role is %s", option, access.Administer, p.Role)
	}
	return nil
}

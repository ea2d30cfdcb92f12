package notification

import (
	"cmp"
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/engine/module"
	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/schema"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/plan/traits"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
)

//go:embed metric_server.md
var metricServerDoc string

type metricArgs struct {
	Name         string                   `hcl:"name,optional" pve:"id,key" doc:"Entry name (default: the task's name)."`
	Type         string                   `hcl:"type,optional" pve:"type,fixed" oneof:"graphite influxdb opentelemetry" doc:"The type. Required, except for removal."`
	Server       string                   `hcl:"server,optional" pve:"server,always" doc:"Name or address. Required for new entries."`
	Port         *int                     `hcl:"port,optional" pve:"port,always" min:"1" max:"65535" doc:"The server's port. Required for a new entry."`
	Protocol     string                   `hcl:"protocol,optional" pve:"protocol" oneof:"udp tcp http https" doc:"Graphite: udp (default), tcp. InfluxDB: udp (default), http, https. OpenTelemetry: https (default), http."`
	Path         *string                  `hcl:"path,optional" pve:"path" doc:"Graphite's metric prefix, InfluxDB's API prefix, or OpenTelemetry's endpoint."`
	Organization *string                  `hcl:"organization,optional" pve:"organization" doc:"For influxdb: the organization."`
	Bucket       *string                  `hcl:"bucket,optional" pve:"bucket" doc:"For influxdb: the bucket or database."`
	Token        secret.String            `hcl:"token,optional" pve:"token,raw" doc:"For influxdb: the token (USER:PASSWORD for 1.8)."`
	Headers      map[string]secret.String `hcl:"headers,optional" doc:"For opentelemetry: all additional HTTP headers (secret)."`
	Verify       *bool                    `hcl:"verify_certificate,optional" pve:"verify,unset=1" doc:"For https: whether the server's certificate is checked."`
	Disabled     *bool                    `hcl:"disabled,optional" pve:"disable,unset=0" doc:"Whether the metric server is disabled."`
	object.Common
}

// Traits implements traits.Declarer.
func (*metricArgs) Traits() traits.Traits {
	return traits.Traits{
		Topic:  traits.Notifications,
		Rank:   3,
		Part:   traits.Late,
		Import: traits.Import{Runbook: "notifications", Files: []string{"status.cfg"}},
	}
}

// metricTypes say what each type takes. names has its own names of the parameters that several types have.
var metricTypes = map[string]struct {
	names                 map[string]string
	protocols, parameters string
}{
	"graphite": {map[string]string{"protocol": "proto"}, "udp tcp", "path mtu timeout"},
	"influxdb": {
		map[string]string{"protocol": "influxdbproto", "path": "api-path-prefix", "verify": "verify-certificate"},
		"udp http https", "organization bucket token mtu timeout max-body-size",
	},
	"opentelemetry": {
		map[string]string{"protocol": "otel-protocol", "path": "otel-path", "verify": "otel-verify-ssl"},
		"https http", "otel-headers otel-timeout otel-max-body-size otel-resource-attributes otel-compression",
	},
}

var (
	metricFields = append(object.FieldsOf[metricArgs](), object.Field{Name: "otel-headers", Arg: "headers", Secret: true})
	notASCII     = lazy.Compile(`[^ -~]`)
	graphitePath = format{lazy.Compile(`^` + hostName + `$`), "words of letters, digits and - with dots between them"}
)

// ValidateTask checks the task's name where it is that of the entry.
func (a *metricArgs) ValidateTask(task string) error { return checkName(a.Name, task, 0) }

// Validate checks what needs no cluster.
func (a *metricArgs) Validate() error {
	o, err := metricFields.Want(*a)
	rules := metricTypes[a.Type]
	switch protocols := strings.Fields(rules.protocols); {
	case err != nil || o.Absent:
		return err
	case a.Type == "":
		return errors.New("type is required")
	case a.Protocol != "" && !slices.Contains(protocols, a.Protocol):
		return schema.At("protocol", fmt.Errorf("%s supports only %s", a.Type, strings.Join(protocols, " or ")))
	case slices.ContainsFunc(a.Remove, func(name string) bool { return name == "token" || name == "server" || name == "port" }):
		return schema.At("remove", errors.New("the settings \"server\", \"port\" and \"token\" cannot be removed individually; remove the whole entry instead"))
	case a.Type == "graphite":
		err = schema.At("path", graphitePath.check(o.Values["path"]))
	}
	err = cmp.Or(err, checkLines(metricFields, o.Values), schema.At("server", host.check(a.Server)))
	o = wantedMetricServer(*a, o)[0]
	own := slices.AppendSeq(strings.Fields("type server port disable "+rules.parameters), maps.Values(rules.names))
	for _, name := range slices.AppendSeq(slices.Sorted(maps.Keys(o.Values)), maps.Keys(o.Secrets)) {
		if !slices.Contains(own, name) {
			return fmt.Errorf("a metric server of type %s has no %s", a.Type, cmp.Or(metricFields.Named(name).Arg, name))
		}
	}
	return err
}

func metricServer() module.Module {
	spec := module.Spec{Summary: "Send the cluster's metrics to a server such as InfluxDB or Graphite", Doc: metricServerDoc}
	return reconcile.Define(spec, reconcile.Kind[metricArgs]{
		Natural: reconcile.KeyOf("destination", "server", "port", "bucket", "path"),
		Collection: &reconcile.Collection{
			Name: "metric_server", Noun: "metric server", Path: "/cluster/metrics/server", Key: "id", Items: true,
		},
		Known: []string{
			"proto,unset=udp", "influxdbproto,unset=udp", "otel-protocol,unset=https", "otel-headers,secret",
			"verify-certificate,flag,unset=1", "otel-verify-ssl,flag,unset=1",
		},
		CreateAtItem: true, Wants: wantedMetricServer, Holds: metricServerHolds, Check: checkMetricServer,
		Omit: func(_ string, have object.Values) []string {
			for shared, own := range metricTypes[have["type"]].names {
				rename(have, own, shared)
			}
			return nil
		},
	})
}

func rename(values object.Values, from, to string) {
	if value, ok := values[from]; ok {
		values[to] = value
		delete(values, from)
	}
}

func wantedMetricServer(a metricArgs, o object.Object) []object.Object {
	trim(o.Values)
	for shared, own := range metricTypes[a.Type].names {
		rename(o.Values, shared, own)
	}
	headers := map[string]string{}
	for name, value := range a.Headers {
		headers[name] = value.Reveal()
	}
	if data, _ := json.Marshal(headers); len(headers) > 0 { //nolint:errchkjson // a map of strings
		o.Secrets["otel-headers"] = []secret.String{secret.New(encode(string(data)))}
	} else if a.Headers != nil {
		o.Values["otel-headers"] = ""
	}
	return []object.Object{o}
}

func metricServerHolds(ctx context.Context, s *reconcile.Session, step reconcile.Step, name string, v []secret.String) (bool, error) {
	if name == "token" {
		return s.FileHolds(ctx, MetricTokenFile(step.Want.Key), v[0])
	}
	var have, want map[string]string // the API returns the headers, as JSON in base64
	readable := json.Unmarshal([]byte(decode(step.Have[name])), &have) == nil
	err := json.Unmarshal([]byte(decode(v[0].Reveal())), &want)
	return readable && maps.Equal(have, want), err
}

func checkMetricServer(ctx context.Context, s *reconcile.Session, a metricArgs, step reconcile.Step) error {
	switch v := resulting(step); {
	case step.Action == "" || step.Want.Absent:
	case v["server"] == "" || v["port"] == "":
		return s.Refuse("server or port is missing", "both server and port", "add them to the task")
	case notASCII.MatchString(a.Token.Reveal() + step.Want.Values["bucket"] + step.Want.Values["organization"]):
		return s.Refuse("the token, bucket or organization is not ASCII", "ASCII: Proxmox VE does not store UTF-8 here", "use only ASCII characters")
	case step.Want.Secrets["token"] != nil && !strings.HasPrefix(v["influxdbproto"], "http"):
		return s.Refuse("a token is set, but the protocol is UDP, which does not use tokens", "HTTP or HTTPS", `add protocol = "https" or "http"`)
	case a.Type == "opentelemetry":
		var version object.Values
		if err := s.Get(ctx, "/version", nil, &version); err != nil || !strings.HasPrefix(version["version"], "8.") {
			return err
		}
		return s.Refuse(s.Node+" runs Proxmox VE "+version["version"], "Proxmox VE 9 for opentelemetry", "upgrade first, or use influxdb")
	}
	return nil
}

// MetricTokenFile is where Proxmox VE keeps the token of a metric server.
func MetricTokenFile(name string) string { return "/etc/pve/priv/metricserver/" + name + ".pw" }

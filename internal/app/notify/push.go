package notify

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"net/url"
	"path"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/nicholas-fedor/shoutrrr/pkg/services/incident/pagerduty"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/gotify"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/ntfy"
	"github.com/nicholas-fedor/shoutrrr/pkg/services/push/pushover"
	"github.com/pxrun/pxrun/internal/base/lazy"
)

var ntfyTopic = lazy.Compile(`(^|/)[\w-]{1,64}$`)

func openNtfy(u *url.URL) (sendFunc, error) {
	var s ntfy.Service
	if err := initialize(&s, u); err != nil {
		return nil, err
	}
	o := s.Config
	o.Host, o.Topic = cmp.Or(o.Host, "ntfy.sh"), strings.TrimSuffix(o.Topic, "/")
	if !ntfyTopic.MatchString(o.Topic) {
		return nil, errors.New("the topic must consist of up to 64 letters, digits, - and _")
	}
	address, err := url.Parse(o.GetAPIURL())
	if err != nil || address.Scheme != "http" && address.Scheme != "https" {
		return nil, errors.New(`the option "scheme" must be http or https`)
	}
	address.User = u.User
	return func(ctx context.Context, c *call) error {
		c.tls().InsecureSkipVerify = o.SkipTLSVerify //nolint:gosec // the URL asks for it
		off := map[bool]string{false: "no"}
		r := request{url: address.String(), body: c.body, accepted: isJSON, skipVerify: "disabletlsverification"}
		r.header = map[string]string{
			"Content-Type": "text/plain; charset=utf-8", "Title": strings.Join(headerWords(c.subject), " "),
			"Priority": o.Priority.String(), "Tags": strings.Join(o.Tags, ","), "Actions": strings.Join(o.Actions, ";"),
			"Delay": o.Delay, "Click": o.Click, "Attach": o.Attach, "X-Icon": o.Icon, "Filename": o.Filename,
			"Email": o.Email, "Cache": off[o.Cache], "Firebase": off[o.Firebase],
		}
		return c.post(ctx, r)
	}, nil
}

func openGotify(u *url.URL) (sendFunc, error) {
	var s gotify.Service
	if u.Query().Has("token") {
		return nil, errors.New("the token must be in the path")
	}
	folder, token := path.Split(strings.TrimSuffix(u.Path, "/"))
	switch {
	case u.Host == "":
		return nil, errNoHost
	case token == "":
		return nil, errors.New("the application's token is missing")
	}
	u.Path = folder + "Aaaaaaaaaaaaaaa" // The server judges the token, whose form changes between its releases.
	if err := initialize(&s, u); err != nil {
		return nil, err
	}
	o := s.Config
	o.Token = token
	r := request{url: origin(o.Host, o.DisableTLS) + strings.TrimSuffix(o.Path, "/") + "/message", accepted: isJSON}
	r.skipVerify = "insecureskipverify"
	if o.UseHeader {
		r.header = map[string]string{"X-Gotify-Key": o.Token}
	} else {
		r.url += "?token=" + url.QueryEscape(o.Token)
	}
	return func(ctx context.Context, c *call) error {
		c.tls().InsecureSkipVerify = o.SkipTLSVerify //nolint:gosec // the URL asks for it
		body := object{"title": c.subject, "message": c.body, "priority": o.Priority}
		if o.Extras != nil {
			body["extras"] = o.Extras
		}
		r.body = body
		return c.post(ctx, r)
	}, nil
}

// pushoverEmergency is the priority at which Pushover repeats a message until somebody acknowledges it.
const pushoverEmergency = 2

func openPushover(u *url.URL) (sendFunc, error) {
	var s pushover.Service
	if err := initialize(&s, u); err != nil {
		return nil, err
	}
	o := s.Config
	return func(ctx context.Context, c *call) error {
		form := url.Values{"token": {o.Token}, "user": {o.User}, "title": {c.subject}, "message": {c.body}}
		if devices := entries(o.Devices); len(devices) > 0 {
			form.Set("device", strings.Join(devices, ","))
		}
		form.Set("priority", strconv.Itoa(int(o.Priority)))
		if o.Priority == pushoverEmergency {
			form.Set("retry", strconv.Itoa(int(cmp.Or(o.Retry, 5*time.Minute).Seconds())))
			form.Set("expire", strconv.Itoa(int(cmp.Or(o.Expire, time.Hour).Seconds())))
		}
		return c.post(ctx, request{
			url: "https://api.pushover.net/1/messages.json", body: form.Encode(), accepted: has("status", 1.0),
			header: map[string]string{"Content-Type": "application/x-www-form-urlencoded"},
		})
	}, nil
}

var pagerDutyKey = lazy.Compile(`^[A-Za-z0-9]{32}$`)

func openPagerDuty(u *url.URL) (sendFunc, error) {
	key := strings.Trim(u.Path, "/")
	if !pagerDutyKey.MatchString(key) {
		return nil, errors.New("the path must be an integration key of 32 letters and digits")
	}
	u.Path = "/" + strings.Repeat("0", len(key)) // shoutrrr takes only hexadecimal keys
	var s pagerduty.Service
	if err := initialize(&s, u); err != nil {
		return nil, err
	}
	o, details := s.Config, object{}
	switch {
	case !slices.Contains([]string{"critical", "error", "warning", "info"}, o.Severity):
		return nil, errors.New(`the option "severity" must be critical, error, warning or info`)
	case !slices.Contains([]string{"trigger", "acknowledge", "resolve"}, o.Action):
		return nil, errors.New(`the option "action" must be trigger, acknowledge or resolve`)
	case o.Details != "" && (json.Unmarshal([]byte(o.Details), &details) != nil || details == nil):
		details = object{"details": o.Details}
	}
	return func(ctx context.Context, c *call) error {
		details["message"] = c.body
		event := object{
			"routing_key": key, "event_action": o.Action, "dedup_key": cmp.Or(o.DedupKey, c.progress.id),
			"client": o.Client, "client_url": o.ClientURL,
			"payload": object{"summary": c.subject, "severity": o.Severity, "source": o.Source, "custom_details": details},
		}
		for kind, list := range pagerDutyContexts(o.Contexts) {
			event[kind] = list
		}
		address := "https://" + cmp.Or(u.Host, "events.pagerduty.com") + "/v2/enqueue"
		return c.post(ctx, request{url: address, body: event, accepted: isJSON})
	}, nil
}

// pagerDutyContexts reads the links and images of an event: a JSON list, or "link:URL,image:URL".
func pagerDutyContexts(text string) map[string][]object {
	var contexts []pagerduty.PagerDutyContext
	if json.Unmarshal([]byte(text), &contexts) != nil {
		for _, entry := range entries(strings.Split(text, ",")) {
			kind, address, _ := strings.Cut(entry, ":")
			contexts = append(contexts, pagerduty.PagerDutyContext{Type: kind, Href: address, Src: address})
		}
	}
	lists := map[string][]object{}
	for _, c := range contexts {
		switch c.Type {
		case "link":
			lists["links"] = append(lists["links"], object{"href": c.Href, "text": cmp.Or(c.Text, c.Href)})
		case "image":
			lists["images"] = append(lists["images"], object{"src": c.Src})
		}
	}
	return lists
}

package notification

import (
	"encoding/base64"
	"fmt"
	"maps"
	"net/url"
	"slices"
	"strings"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/pve/config"
	"github.com/pxrun/pxrun/internal/pve/object"
	"github.com/pxrun/pxrun/modules/internal/reconcile"
	"github.com/zclconf/go-cty/cty"
)

// Proxmox VE keeps a webhook's body, header values and secrets in base64. Tasks, plans and imports have plain text, with
// a line "Name: value" for each header.

// complete adds the arguments that have no tag to the object of a task.
func (a *targetArgs) complete(o object.Object) object.Object {
	trim(o.Values, "body")
	if a.Headers != nil {
		headers := lists.Map(slices.Sorted(maps.Keys(a.Headers)), func(name string) string {
			return name + ": " + strings.TrimSpace(a.Headers[name])
		})
		o.Values["header"] = strings.Join(headers, "\n")
	}
	if a.Secrets != nil && len(a.Secrets) == 0 {
		o.Values["secret"] = ""
	}
	for _, name := range slices.Sorted(maps.Keys(a.Secrets)) {
		o.Secrets["secret"] = append(o.Secrets["secret"], secret.New(pair(name, a.Secrets[name].Reveal())))
	}
	return o
}

func encode(text string) string { return base64.StdEncoding.EncodeToString([]byte(text)) }

// decode marks what is not base64, which Proxmox VE accepts at creation. It then differs from every declared text.
func decode(text string) string {
	data, err := base64.StdEncoding.DecodeString(text)
	if err != nil {
		return notBase64
	}
	return string(data)
}

const notBase64 = "(not base64)"

func pair(name, value string) string { return "name=" + name + ",value=" + encode(value) }

func encodeWebhook(params url.Values) {
	if params.Has("body") {
		params.Set("body", encode(params.Get("body")))
	}
	for i, header := range params["header"] {
		name, value, _ := strings.Cut(header, ": ")
		params["header"][i] = pair(name, value)
	}
}

func decodeWebhook(v object.Values) {
	if v["body"] != "" {
		v["body"] = decode(v["body"])
	}
	if headers := lines(v["header"]); len(headers) > 0 {
		for i, header := range headers {
			p := config.ParseProperties(header, "")
			headers[i] = p["name"] + ": " + strings.ReplaceAll(strings.TrimSpace(decode(p["value"])), "\n", " ")
		}
		v["header"] = strings.Join(headers, "\n")
	}
}

var (
	template = lazy.Compile(`\{\{.*?\}\}`)
	// namedValue finds a value that starts with plain text in a header, a query, a form or JSON.
	namedValue = lazy.Compile(`([\w-]+)"?[ \t]*[:=][ \t]*"?(?:(?:Bearer|Basic|Token) +)?([\w+.~-]*)`)
	longHex    = lazy.Compile(`[0-9a-fA-F-]{32,}`)
)

// hasCredential reports whether a URL, header or body seems to have a token in its text, instead of among the secrets.
func hasCredential(text string) bool {
	text = template.ReplaceAllString(text, "{}")
	return secret.LooksRandom(text) || longHex.MatchString(text) ||
		slices.ContainsFunc(namedValue.FindAllStringSubmatch(text, -1), func(m []string) bool {
			return m[2] != "" && (strings.EqualFold(m[1], "authorization") || secret.ByName(m[1], m[2]))
		})
}

var webhookTexts = []string{"url", "header", "body"}

func maskCredentials(shown any) {
	values, _ := shown.(map[string]any)
	for _, name := range webhookTexts {
		if text, _ := values[name].(string); hasCredential(text) {
			values[name] = secret.Masked
		}
	}
}

// headerArgument is the value of the argument headers; nil if that cannot say the same.
func headerArgument(text string) map[string]cty.Value {
	headers := map[string]cty.Value{}
	for _, line := range lines(text) {
		name, value, _ := strings.Cut(line, ": ")
		if _, twice := headers[name]; twice || value == "" || headerName.check(name) != nil {
			return nil
		}
		headers[name] = cty.StringVal(value)
	}
	return headers
}

func omitFromWebhook(key string, have object.Values) (notes []string) {
	for _, name := range webhookTexts {
		why := "cannot be written as an argument"
		if hasCredential(have[name]) {
			why = "seems to contain a secret"
		} else if !strings.Contains(have[name], notBase64) && (name != "header" || headerArgument(have[name]) != nil) {
			continue
		}
		notes = append(notes, fmt.Sprintf("%s of notification target %s %s and is not imported", name, key, why))
		delete(have, name)
	}
	delete(have, "header") // see importHeaders
	return notes
}

func importHeaders(_ *reconcile.Session, all object.Objects, tasks []object.Declared) []object.Declared {
	for i, task := range tasks {
		text := all[task.Name]["header"]
		if headers := headerArgument(text); len(headers) > 0 && !hasCredential(text) && !strings.Contains(text, notBase64) {
			tasks[i].Args = append(task.Args, object.Arg{Name: "headers", Value: cty.ObjectVal(headers)})
		}
	}
	return tasks
}

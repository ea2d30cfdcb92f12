package notify_test

import (
	"context"
	"crypto/tls"
	"encoding/json"
	"fmt"
	"html"
	"io"
	"mime"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"testing"
	"unicode/utf16"
	"unicode/utf8"

	"github.com/pxrun/pxrun/internal/app/notify"
)

// token is the secret of every URL in these tests. Its length suits Slack and PagerDuty.
const token = "R0SECRETabcdefghijklmnopqrstuvwx"

// posted is a request to a stand-in.
type posted struct {
	*http.Request
	body string
}

// at follows a path such as "embeds.0.title" into a JSON body.
func (p posted) at(path string) string {
	var value any
	json.Unmarshal([]byte(p.body), &value)
	for key := range strings.SplitSeq(path, ".") {
		if list, ok := value.([]any); ok {
			i, _ := strconv.Atoi(key)
			value = list[i]
		} else {
			fields, _ := value.(map[string]any)
			value = fields[key]
		}
	}
	if value == nil {
		return ""
	}
	return fmt.Sprint(value)
}

func (p posted) is(route string) bool { return p.Method+" "+p.Host+p.URL.Path == route }

func chars(text string) int { return utf8.RuneCountInString(text) }
func units(text string) int { return len(utf16.Encode([]rune(text))) }

// standIn behaves as its service is documented to. read gives what a person would see, and whether the request is valid.
type standIn struct {
	url     string
	status  int
	receipt string
	read    func(p posted) (shown string, valid bool)
}

var standIns = map[string]standIn{
	"ntfy": {"ntfy://:" + token + "@ntfy.test/ops?priority=urgent&tags=a,b", 200, `{"id":"x","event":"message"}`, func(p posted) (string, bool) {
		title, err := new(mime.WordDecoder).DecodeHeader(p.Header.Get("Title"))
		_, password, _ := p.BasicAuth()
		return title + "\n" + p.body, err == nil && p.is("POST ntfy.test/ops") && password == token && len(p.body) < 4096 &&
			utf8.ValidString(p.body) && p.Header.Get("Priority") == "Max" && p.Header.Get("Tags") == "a,b"
	}},
	"gotify": {"gotify://gotify.test/sub/gtfya." + token + "?priority=8", 200, `{"id":1}`, func(p posted) (string, bool) {
		return p.at("title") + "\n" + p.at("message"), p.is("POST gotify.test/sub/message") && p.at("message") != "" &&
			p.Header.Get("X-Gotify-Key") == "gtfya."+token && p.at("priority") == "8" && len(p.at("message")) < 1<<16
	}},
	"telegram": {"telegram://123:" + token + "@telegram?chats=-100:7", 200, `{"ok":true}`, func(p posted) (string, bool) {
		return p.at("text"), p.is("POST api.telegram.org/bot123:"+token+"/sendMessage") && units(p.at("text")) <= 4096 &&
			p.at("chat_id") == "-100" && p.at("message_thread_id") == "7" && p.at("parse_mode") == ""
	}},
	"slack webhook": {"slack://hook:T00000000-B00000000-" + token + "@webhook?color=good", 200, "ok", func(p posted) (string, bool) {
		text := p.at("text") + "\n" + p.at("attachments.0.text")
		return html.UnescapeString(text), p.is("POST hooks.slack.com/services/T00000000/B00000000/"+token) &&
			!strings.ContainsAny(text, "<>") && chars(p.at("attachments.0.text")) <= 4000 && p.at("attachments.0.color") == "good"
	}},
	"slack bot": {"slack://xoxb:123456789-123456789-" + token + "@C01", 200, `{"ok":true}`, func(p posted) (string, bool) {
		return html.UnescapeString(p.at("text") + "\n" + p.at("attachments.0.text")), p.is("POST slack.com/api/chat.postMessage") &&
			p.Header.Get("Authorization") == "Bearer xoxb-123456789-123456789-"+token && p.at("channel") == "C01"
	}},
	"discord": {"discord://" + token + "@42?thread_id=9", 200, `{"id":"1"}`, func(p posted) (string, bool) {
		title, text := p.at("embeds.0.title"), p.at("embeds.0.description")
		return title + "\n" + text, p.is("POST discord.com/api/v10/webhooks/42/"+token) && p.URL.RawQuery == "thread_id=9&wait=true" &&
			chars(title) <= 256 && chars(text) <= 4096 && p.at("allowed_mentions.parse") == "[]"
	}},
	"teams workflow": {"teams+https://flow.test/workflows/a/invoke?sp=%2Frun&sig=" + token, 202, "", func(p posted) (string, bool) {
		return p.at("attachments.0.content.body.0.text") + "\n" + p.at("attachments.0.content.body.1.text"),
			p.is("POST flow.test/workflows/a/invoke") && p.URL.RawQuery == "sp=%2Frun&sig="+token && len(p.body) < 28_000 &&
				p.at("type") == "message" && p.at("attachments.0.contentType") == "application/vnd.microsoft.card.adaptive"
	}},
	"teams connector": {"teams://" + guid + "@" + guid + "/" + token + "/" + guid + "/V2x?host=o.webhook.office.com", 200, "1", func(p posted) (string, bool) {
		return p.at("title") + "\n" + p.at("text"), p.at("@type") == "MessageCard" && len(p.body) < 28_000 &&
			p.is("POST o.webhook.office.com/webhookb2/"+guid+"@"+guid+"/IncomingWebhook/"+token+"/"+guid+"/V2x")
	}},
	"matrix": {"matrix://:" + token + "@matrix.test?rooms=#ops:matrix.test", 200, `{"room_id":"!r:m","event_id":"$e"}`, func(p posted) (string, bool) {
		sends := p.Method == http.MethodPut && strings.HasPrefix(p.URL.Path, "/_matrix/client/v3/rooms/!r:m/send/m.room.message/")
		return p.at("body"), p.Header.Get("Authorization") == "Bearer "+token && len(p.body) < 64_000 &&
			(sends && p.at("msgtype") == "m.text" || p.is("POST matrix.test/_matrix/client/v3/join/#ops:matrix.test"))
	}},
	"mattermost": {"mattermost://bot@chat.test/" + token + "/ops", 200, "ok", func(p posted) (string, bool) {
		return p.at("text"), p.is("POST chat.test/hooks/"+token) && chars(p.at("text")) <= 16383 &&
			p.at("channel") == "ops" && p.at("username") == "bot"
	}},
	"pushover": {"pushover://:" + token + "@uSerKey?devices=a,b", 200, `{"status":1}`, func(p posted) (string, bool) {
		f, err := url.ParseQuery(p.body)
		return f.Get("title") + "\n" + f.Get("message"), err == nil && p.is("POST api.pushover.net/1/messages.json") &&
			f.Get("token") == token && f.Get("user") == "uSerKey" && f.Get("device") == "a,b" &&
			chars(f.Get("title")) <= 250 && f.Get("message") != "" && chars(f.Get("message")) <= 1024
	}},
	"pagerduty": {"pagerduty:///" + token + "?contexts=link:https://a.test", 202, `{"status":"success"}`, func(p posted) (string, bool) {
		return p.at("payload.summary") + "\n" + p.at("payload.custom_details.message"), p.is("POST events.pagerduty.com/v2/enqueue") &&
			p.at("routing_key") == token && p.at("event_action") == "trigger" && p.at("payload.severity") == "error" &&
			p.at("payload.source") != "" && chars(p.at("payload.summary")) <= 1024 && p.at("links.0.href") == "https://a.test"
	}},
	"webhook": {"generic://hook.test/" + token + "?x=1", 204, "", func(p posted) (string, bool) {
		return p.body, p.is("POST hook.test/"+token) && p.URL.RawQuery == "x=1" && p.Header.Get("Content-Type") == "text/plain"
	}},
	"webhook with JSON": {
		"generic+https://hook.test/in?template=json&messagekey=text&method=PUT&$site=a&@X-API-Key=" + token + "&@replyTo=b", 200, "",
		func(p posted) (string, bool) {
			return p.at("title") + "\n" + p.at("text"), p.is("PUT hook.test/in") && p.URL.RawQuery == "" && p.at("site") == "a" &&
				p.Header.Get("X-API-Key") == token && p.Header.Get("Reply-To") == "b"
		}},
}

const guid = "11111111-2222-3333-4444-555555555555"

// internet is a server on loopback that every connection of send ends at, whatever its host.
type internet struct {
	network *http.Transport
	send    notify.Sender

	mu     sync.Mutex
	handle func(http.ResponseWriter, posted)
}

func newInternet(t *testing.T) *internet {
	n := &internet{}
	server := httptest.NewTLSServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		n.mu.Lock()
		defer n.mu.Unlock()
		n.handle(w, posted{r, string(body)})
	}))
	t.Cleanup(server.Close)
	n.network = server.Client().Transport.(*http.Transport).Clone()
	n.network.TLSClientConfig.ServerName = "example.com" // the name in httptest's certificate
	// Each message has its own connection. A resumed session needs no RSA signature.
	n.network.TLSClientConfig.ClientSessionCache = tls.NewLRUClientSessionCache(1)
	n.network.DialContext = dialOnly(server.Listener.Addr())
	n.send = notify.Through(n.network)
	return n
}

func dialOnly(to net.Addr) func(context.Context, string, string) (net.Conn, error) {
	return func(ctx context.Context, _, _ string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", to.String())
	}
}

func (n *internet) serve(handle func(http.ResponseWriter, posted)) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.handle = handle
}

// play serves as a stand-in, and collects what it shows.
func (n *internet) play(s standIn) *[]string {
	var seen []string
	n.serve(func(w http.ResponseWriter, p posted) {
		shown, valid := s.read(p)
		if !valid {
			http.Error(w, "invalid request", http.StatusBadRequest)
			return
		}
		if shown != "" {
			seen = append(seen, shown)
		}
		w.WriteHeader(s.status)
		io.WriteString(w, s.receipt)
	})
	return &seen
}

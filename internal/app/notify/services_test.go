package notify_test

import (
	"context"
	"io"
	"net/http"
	"net/http/httptest"
	"net/url"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/app/notify"
	"github.com/pxrun/pxrun/internal/app/outbox"
	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/stretchr/testify/assert"
	"github.com/stretchr/testify/require"
)

const approve = "pxrun approve 01RUN -i '/etc/pxrun/my_site & more.hcl'"

func TestEveryServiceShowsSubjectAndCommand(t *testing.T) {
	n := newInternet(t)
	for name, s := range standIns {
		t.Run(name, func(t *testing.T) {
			for _, m := range []struct{ subject, body, title, has string }{
				{"prod failed", "To approve: " + approve, "prod failed", approve},
				{"Läuft's?\r\nBcc: <!here> =?utf-8?q?x?=", "a <b>\n*c_", "Läuft's? Bcc: <!here> =?utf-8?q?x?=", "a <b>"},
				{"no body", "", "no body", ""},
				{"long line", strings.Repeat("ä😀<", 25_000) + ". To approve: " + approve + "\nStarted by ada.", "long line", approve},
				{"many lines", strings.Repeat("a cause\n", 9000) + "To approve: " + approve + "\nDelayed: by a day.", "many lines", approve},
				{"prod " + strings.Repeat("😀", 2000) + " resume", approve, "prod 😀", "😀 resume"},
			} {
				seen := n.play(s)
				require.NoError(t, n.send(t.Context(), secret.New(s.url+"\r\n"), m.subject, m.body))
				require.Len(t, *seen, 1)
				shown := (*seen)[0]
				require.True(t, strings.HasPrefix(shown, m.title), "%.200s", shown)
				require.True(t, strings.Contains(shown, m.has), "%.200s", shown)
				require.False(t, strings.Contains(shown, "\ufffd"), "a character was cut")
			}
		})
	}
}

func TestSentMeansAccepted(t *testing.T) {
	n := newInternet(t)
	for name, s := range standIns {
		t.Run(name, func(t *testing.T) {
			for _, a := range []struct {
				status             int
				header, body, want string
			}{
				{401, "", "no such key " + token, `401 Unauthorized: "no such key `},
				{302, "Location: /login", "", "a redirect"},
				{303, "Location: https://portal.test/?rd=https%3A%2F%2Fa.test", "", "a redirect"},
				{303, "Location: /users/sign_in", "", "a redirect"},
				{307, "Location: https://id.test/oauth2/start", "", "a redirect"},
				{200, "", "\ufeff<html>Sign in", "with a web page"},
				{200, "", "Please log in", "delivery not confirmed"},
				{200, "", `{"error":"blocked"}`, "delivery not confirmed"},
				{200, "", `{"success":false}`, "delivery not confirmed"},
				{503, "Retry-After: 120", "", "(retry after 2m)"},
				{429, "", `{"parameters":{"retry_after":30}}`, "(retry after 30s)"},
				{429, "", `{"retry_after":29.2}`, "(retry after 30s)"},
				{429, "", `{"retry_after_ms":30000}`, "(retry after 30s)"},
				{200, "", "<!doctype html>Sign in", "delivery not confirmed"},
			} {
				if a.status == 200 && strings.HasPrefix(name, "webhook") { // it may answer anything
					continue
				}
				requests := 0
				n.serve(func(w http.ResponseWriter, _ posted) {
					if key, value, ok := strings.Cut(a.header, ": "); ok {
						w.Header().Set(key, value)
					}
					requests++
					w.WriteHeader(a.status)
					io.WriteString(w, strings.Replace(a.body, token, map[bool]string{true: "gtfya."}[name == "gotify"]+token, 1))
				})
				err := notify.Target{URL: secret.New(s.url)}.Deliver(t.Context(), n.send, notify.Message{Subject: "a", Body: "b"})
				require.ErrorContains(t, err, a.want)
				require.NotContains(t, err.Error(), token)
				require.Equal(t, 1, requests, a.want)
			}
		})
	}
}

func TestAFailureWithStatus200IsAFailure(t *testing.T) {
	n := newInternet(t)
	for name, answer := range map[string]string{
		"slack bot": `{"ok":false,"error":"not_in_channel"}`, "telegram": `{"ok":false}`, "pushover": `{"status":0}`,
		"teams connector": "delivery failed with HTTP error 413", "matrix": "{}", "slack webhook": "no_service",
	} {
		n.serve(func(w http.ResponseWriter, _ posted) { io.WriteString(w, answer) })
		require.ErrorContains(t, n.send(t.Context(), secret.New(standIns[name].url), "a", "b"), "delivery not confirmed", name)
	}
}

func TestAWebhookMayRedirectToItsResultOrItsNewAddress(t *testing.T) {
	n := newInternet(t)
	for location, status := range map[string]int{"/thanks": 303, "https://new.test/sso/alerts": 308} {
		var last posted
		n.serve(func(w http.ResponseWriter, p posted) {
			if last = p; p.Host == "hook.test" {
				http.Redirect(w, p.Request, location, status)
			}
		})
		require.NoError(t, n.send(t.Context(), secret.New("generic://hook.test/sso/alerts?key="+token), "a", "b"))
		require.Equal(t, "a\nb", last.body)
		require.Empty(t, last.Referer())
	}
}

func TestWhichRedirectsOfAWebhookAreReceipts(t *testing.T) {
	n := newInternet(t)
	pages := map[string]string{"/thanks": "<p>Thanks", "/gate": `<input type="password">`, "/app": "<title>Sign in</title>"}
	for _, c := range []struct {
		status           int
		location, option string
		// override is what a refusal offers; "" if the message counts as sent.
		override string
	}{
		{302, "/thanks", "", ""},
		{302, "https://other.test/thanks", "", ""},
		{302, "https://script.googleusercontent.com/macros/echo?key=1", "", ""},
		{303, "/alerts?done=1", "", ""},
		{302, "/gate", "", "hook.test/gate"},
		{302, "https://id.test/app", "", "id.test/app"},
		{302, "/hop", "", "hook.test/hop"},
		{302, "/missing", "", "hook.test/missing"},
		{302, "https://accounts.test/ServiceLogin?continue=x", "", "accounts.test/ServiceLogin"},
		{301, "/thanks", "", "hook.test/thanks"},
		{303, "/alerts/", "", "hook.test"},
		{303, "https://www.hook.test/alerts", "", "www.hook.test"},
		{302, "/gate", "hook.test/gate", ""},
		{301, "https://other.test/a/b", "https://other.test/", ""},
		{302, "/missing", "hook.test/miss", "hook.test"},
	} {
		posts := 0
		n.serve(func(w http.ResponseWriter, p posted) {
			switch page := pages[p.URL.Path]; {
			case p.Method == http.MethodPost && p.URL.RawQuery == "":
				posts++
				http.Redirect(w, p.Request, c.location, c.status)
			case p.URL.Path == "/hop":
				http.Redirect(w, p.Request, "/thanks?next=/", http.StatusFound)
			case page != "" && p.Header.Get("X-Key") == "":
				io.WriteString(w, page)
			default:
				http.NotFound(w, p.Request)
			}
		})
		err := n.send(t.Context(), secret.New("generic+https://hook.test/alerts?@X-Key=k&acceptredirect="+c.option), "a", "b")
		if require.Equal(t, 1, posts, c); c.override == "" {
			require.NoError(t, err, c)
		} else {
			require.ErrorContains(t, err, `add "acceptredirect=`+c.override+`" to the URL`, c)
		}
	}
}

func TestARedirectToHTTPSIsNoReceipt(t *testing.T) {
	for _, status := range []int{301, 302, 303} {
		plain := httptest.NewServer(http.RedirectHandler("https://hook.test/", status))
		send := notify.Through(&http.Transport{DialContext: dialOnly(plain.Listener.Addr())})
		require.ErrorContains(t, send(t.Context(), secret.New("generic+http://hook.test/alerts"), "a", "b"), "a redirect")
		plain.Close()
	}
}

func TestNoRecipientOfARepeatedOptionIsLost(t *testing.T) {
	n := newInternet(t)
	for address, want := range map[string]string{
		"telegram://bot1:" + token + "@telegram?chats=1&channels=2;3": "123",
		"matrix://:" + token + "@m.test?rooms=!1&Room=!2":             "!1!2",
		"pushover://:" + token + "@user?devices=1&devices=%202":       "1,2",
	} {
		got := ""
		n.serve(func(w http.ResponseWriter, p posted) {
			form, _ := url.ParseQuery(p.body)
			_, room, _ := strings.Cut(p.URL.Path, "/join/")
			got += p.at("chat_id") + room + form.Get("device")
			io.WriteString(w, `{"ok":true,"status":1,"room_id":"!r","event_id":"$e"}`)
		})
		require.NoError(t, n.send(t.Context(), secret.New(address), "a", "b"))
		require.Equal(t, want, got)
	}
}

func TestPushoverGetsAnEmergencyWithItsRepetition(t *testing.T) {
	n := newInternet(t)
	var got url.Values
	n.serve(func(w http.ResponseWriter, p posted) {
		got, _ = url.ParseQuery(p.body)
		io.WriteString(w, `{"status":1}`)
	})
	require.NoError(t, n.send(t.Context(), secret.New("pushover://:"+token+"@user?priority=2"), "a", "b"))
	require.Equal(t, []string{"2", "300", "3600"}, []string{got.Get("priority"), got.Get("retry"), got.Get("expire")})
	require.NoError(t, n.send(t.Context(), secret.New("pushover://:"+token+"@user?priority=2&retry=1m&expire=2h"), "a", "b"))
	require.Equal(t, []string{"60", "7200"}, []string{got.Get("retry"), got.Get("expire")})
}

func TestTheAdviceOnTLSWorks(t *testing.T) {
	receipt := http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"id":1}`) })
	plain, untrusted := httptest.NewServer(receipt), httptest.NewTLSServer(receipt)
	defer plain.Close()
	defer untrusted.Close()
	for _, c := range []struct {
		server         *httptest.Server
		scheme, option string
	}{
		{plain, "ntfy", "disabletls=yes"}, {plain, "gotify", "disabletls=yes"}, {plain, "mattermost", "disabletls=yes"},
		{untrusted, "ntfy", "disabletlsverification=yes"}, {untrusted, "gotify", "insecureskipverify=yes"},
	} {
		send, address := notify.Through(&http.Transport{DialContext: dialOnly(c.server.Listener.Addr())}), c.scheme+"://a.test/"+token
		require.ErrorContains(t, send(t.Context(), secret.New(address), "a", "b"), c.option)
		require.NoError(t, send(t.Context(), secret.New(address+"?"+c.option), "a", "b"), c.scheme)
	}
	send := notify.Through(&http.Transport{DialContext: dialOnly(plain.Listener.Addr())})
	require.NoError(t, send(t.Context(), secret.New("ntfy://a.test/t?scheme=http"), "a", "b"))
}

func TestEveryServiceUsesTheProxy(t *testing.T) {
	var asked atomic.Int32
	proxy := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodConnect {
			asked.Add(1)
		}
		w.WriteHeader(http.StatusBadGateway)
	}))
	defer proxy.Close()
	address, _ := url.Parse(proxy.URL)
	send := notify.Through(&http.Transport{Proxy: http.ProxyURL(address), DialContext: dialOnly(proxy.Listener.Addr())})
	for name, s := range standIns {
		err := send(t.Context(), secret.New(s.url), "a", "b")
		require.ErrorContains(t, err, "through the proxy "+address.Host+": Bad Gateway", name)
		require.NotContains(t, err.Error(), token)
	}
	require.Len(t, standIns, int(asked.Load()))
}

func TestAWrongURLIsRefusedWithItsCause(t *testing.T) {
	for address, want := range map[string]string{
		"SECRET":                      "a service's scheme",
		"slak://SECRET":               "slack, smtp",
		"https://example.test/SECRET": "generic+",
		"https://hooks.slack.com/services/T/B/SECRET":          "slack://hook:",
		"https://discord.com/api/webhooks/1/SECRET":            "discord://TOKEN@ID",
		"https://a.test/workflows/b?sig=SECRET":                "teams+https://",
		"ntfy+https://a.test/SECRET":                           "does not support a suffix",
		"ntfy://SECRET":                                        "topic is required",
		"ntfy://a.test/SECRET?prio=1":                          `unknown option "prio". Supported options: actions`,
		"ntfy://a.test/t?priority=SECRET":                      `"priority" has an invalid value`,
		"smtp://a.test/?encryption=SECRET":                     "ImplicitTLS",
		"ntfy://a.test/t?cache=SECRET":                         "must be one of 1, true, yes",
		"smtp://a.test/?from=a@b;to=SECRET@d":                  "join options with &",
		"slack://xoxb-123456789-123456789-" + token + "@#ops":  "without #",
		"gotify://a.test":                                      "token is missing",
		"pushover://shoutrrr:SECRET@user?encryptionkey=SECRET": "does not support",
		"gotify://a.test/message?token=SECRET":                 "must be in the path",
		"smtp://u:SECRET#x@a.test/?from=a@b&to=c@d":            "percent-encode",
		"smtp://u:1?SECRET@a.test/?from=a@b&to=c@d":            "percent-encode",
		"smtp://u:SECRET@a.test/?to=c@d":                       "fromAddress missing",
		"smtp://a.test/?from=a@b&to=c@d%0D%0ABcc:e":            "not a valid email address",
		"telegram://SECRET@telegram?chats=1":                   "invalid telegram token",
		"telegram://1:SECRET@telegram":                         "no channels",
		"slack://SECRET@webhook":                               "token",
		"discord://42@SECRET":                                  "must follow the @",
		"teams+https://a.test/workflows/SECRET?v=1":            `"sig" is missing`,
		"teams:?host=https://a.test/workflows/SECRET":          `"sig" is missing`,
		"teams:?host=ftp://a.test/SECRET":                      "teams+https://",
		"teams:?host=https%3A%2F%2F%zzSECRET":                  "teams+https://",
		"teams:?host=":                                         "teams+https://",
		"pagerduty:/SECRET":                                    "32 letters and digits",
		"teams://SECRET":                                       "teams+https://",
		"matrix://SECRET@a.test":                               ", write a colon",
		"matrix://:SECRET@a.test?rooms=":                       `"rooms" is empty`,
		"mattermost://a.test/hooks/SECRET":                     "without /hooks",
		"pushover://SECRET":                                    "token missing",
		"pagerduty://a.test/SECRET":                            "32 letters and digits",
		"pagerduty:///" + token + "?severity=high":             "'critical', 'error'",
		"generic+ftp://a.test/SECRET":                          "+https or +http",
		"generic://a.test/SECRET?template=slack":               `"template" must be json`,
		"bark://:SECRET@a.test?colour=1":                       `unknown option "colour"`,
	} {
		err := notify.Target{URL: secret.New(address)}.Validate()
		assert.ErrorContains(t, err, want, address)
		require.NotContains(t, err.Error(), "SECRET")
	}
}

func FuzzValidate(f *testing.F) {
	for _, s := range standIns {
		f.Add(s.url)
	}
	f.Fuzz(func(t *testing.T, address string) {
		if err := (notify.Target{URL: secret.New(address)}).Validate(); err != nil {
			require.ErrorContains(t, err, "the URL cannot be used: ")
		}
	})
}

func TestTheManualShowsEveryURL(t *testing.T) {
	manual, err := os.ReadFile("../../../docs/guides/notifications.md")
	require.NoError(t, err)
	require.Len(t, notify.Forms(), 12)
	filled := strings.NewReplacer("BOTID", "1", "TEAM-BOT-TOKEN", "T00000000-B00000000-"+token, "/KEY", "/"+token, "@ID", "@1")
	for _, form := range notify.Forms() {
		require.True(t, strings.Contains(string(manual), "`"+form+"`"), form)
		require.NoError(t, notify.Target{URL: secret.New(filled.Replace(form))}.Validate(), form)
	}
}

func TestTheOutboxRepeatsAMessageOnlyToWhoLacksIt(t *testing.T) {
	n, now := newInternet(t), time.Now()
	var got, troubles []string
	status := map[string]int{"busy": http.StatusTooManyRequests, "gone": http.StatusForbidden}
	n.serve(func(w http.ResponseWriter, p posted) {
		if code := status[p.at("chat_id")]; code != 0 {
			w.Header().Set("Retry-After", map[int]string{http.StatusTooManyRequests: "60"}[code])
			w.WriteHeader(code)
			return
		}
		got = append(got, p.at("chat_id"))
		io.WriteString(w, `{"ok":true}`)
	})
	file := t.TempDir() + "/outbox"
	process := func() *notify.Outbox {
		return &notify.Outbox{
			Targets: []notify.Target{{Name: "chat", URL: secret.New("telegram://1:" + token + "@telegram?chats=gone,busy,ada")}},
			Send:    n.send, File: file, Now: func() time.Time { return now }, Trouble: func(s string) { troubles = append(troubles, s) },
		}
	}
	o := process()
	o.Post(o.Items(notify.Message{ID: "1", Event: "failed", Subject: "a"}, o.Targets)...)
	o.Flush(t.Context())
	require.Equal(t, []string{"ada"}, got)
	require.Len(t, o.Waiting(outbox.Box{}), 1)

	delete(status, "busy")
	now = now.Add(2 * time.Minute)
	process().Flush(t.Context())
	require.Equal(t, []string{"ada", "busy"}, got)
	require.Empty(t, o.Waiting(outbox.Box{}))
	require.Equal(t, `notify "chat": the message (failed) was not sent to "gone": the service returned 403 Forbidden; the other recipients received the message`, troubles[1])
}

func TestTelegramGetsMarkupOnlyWhereItDoesNoHarm(t *testing.T) {
	n := newInternet(t)
	var got string
	n.serve(func(w http.ResponseWriter, p posted) {
		if got = p.at("parse_mode") + "|" + p.at("text"); got == "Markdown|a\\_b\n*open" {
			http.Error(w, `{"ok":false,"description":"Bad Request: can't parse entities"}`, http.StatusBadRequest)
			return
		}
		io.WriteString(w, `{"ok":true}`)
	})
	for body, want := range map[string]string{"*bold*": "Markdown|a\\_b\n*bold*", "*open": "|a_b\n*open", approve: "|a_b\n" + approve} {
		require.NoError(t, n.send(t.Context(), secret.New("telegram://1:"+token+"@telegram?chats=1&parsemode=markdown"), "a_b", body))
		require.Equal(t, want, got)
	}
}

func TestMatrixLogsInToSendAndNotToValidate(t *testing.T) {
	n := newInternet(t)
	var calls []string
	n.serve(func(w http.ResponseWriter, p posted) {
		calls = append(calls, strings.Split(p.URL.Path, "/")[4]+" "+p.at("password")+p.Header.Get("Authorization"))
		io.WriteString(w, `{"access_token":"session","joined_rooms":["!r:m"],"event_id":"$e"}`)
	})
	address := secret.New("matrix://bot:word@matrix.test")
	require.NoError(t, notify.Target{URL: address}.Validate())
	require.NoError(t, n.send(t.Context(), address, "a", "b"))
	require.Equal(t, []string{"login word", "joined_rooms Bearer session", "rooms Bearer session", "logout Bearer session"}, calls)
}

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

// shoutrrr sends to these itself, with Go's default transport.
var otherServices = []string{
	"wecom://693axxx6-7aoc-4bc4-97a0-0ec2sifa5aaa", "googlechat://chat.test/v1/spaces/a/messages?key=b&token=c",
	"rocketchat://chat.test/a/b", "zulip://bot%40a.test:key@chat.test?stream=a", "bark://:key@bark.test",
	"signal://signal.test:8080/+4912345678/+4987654321", "opsgenie://api.test/key", "ifttt://key/?events=a",
}

func TestOtherServicesKeepTheSubjectAndCannotCrash(t *testing.T) {
	defer func(real http.RoundTripper) { http.DefaultTransport = real }(http.DefaultTransport)
	send := notify.Through(&http.Transport{})
	for _, address := range otherServices {
		var got []byte
		http.DefaultTransport = roundTripper(func(r *http.Request) (*http.Response, error) {
			got, _ = io.ReadAll(r.Body)
			return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader(`{"code":200}`))}, nil
		})
		require.NoError(t, send(t.Context(), secret.New(address), "basement", strings.Repeat("long ", 20_000)), address)
		require.True(t, strings.Contains(string(got), "basement"), address)
	}
	http.DefaultTransport = roundTripper(func(r *http.Request) (*http.Response, error) { panic(r.URL) })
	err := send(t.Context(), secret.New("opsgenie://api.test/key"), "a", "b")
	require.EqualError(t, err, "the URL cannot be used: the client for this service crashed while processing the URL")
}

func TestACancelledMessageEndsTheRequestOfAnotherService(t *testing.T) {
	defer func(real http.RoundTripper) { http.DefaultTransport = real }(http.DefaultTransport)
	for _, address := range otherServices {
		ctx, cancel := context.WithCancel(t.Context())
		var ended error
		http.DefaultTransport = roundTripper(func(r *http.Request) (*http.Response, error) {
			cancel()
			ended = r.Context().Err()
			return nil, io.ErrUnexpectedEOF
		})
		require.ErrorIs(t, notify.Through(&http.Transport{})(ctx, secret.New(address), "a", "b"), context.Canceled, address)
		require.ErrorIs(t, ended, context.Canceled, address)
		cancel()
	}
}

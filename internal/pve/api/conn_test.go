package api

import (
	"context"
	"encoding/json"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/url"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/stretchr/testify/require"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) {
	goleak.VerifyTestMain(m, goleak.IgnoreTopFunction("golang.org/x/crypto/ssh.(*mux).openChannel"))
}

// node is a host whose pveproxy is a handler, and whose pvesh answers "pvesh".
type node struct {
	transport.Conn
	server *httptest.Server
	served *conn

	mu          sync.Mutex
	key         int // of valid tickets
	certificate []byte
	forward     error
	log         []string // tickets, requests and commands
	stdin       string
	slow        []string
}

func newNode(t *testing.T, handler http.HandlerFunc) *node {
	t.Helper()
	n := &node{}
	n.server = httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		n.mu.Lock()
		valid := r.Header.Get("Cookie") == fmt.Sprintf("PVEAuthCookie=PVE%%3A%%2B%d", n.key) &&
			r.Header.Get("CSRFPreventionToken") == "csrf"
		n.mu.Unlock()
		if !valid {
			n.note("401")
			w.WriteHeader(http.StatusUnauthorized)
			return
		}
		n.note(r.Method + " " + strings.TrimPrefix(r.URL.Path, "/api2/json"))
		w.Header().Set("Content-Type", "application/json")
		handler(w, r)
	}))
	n.server.Config.ErrorLog = log.New(io.Discard, "", 0)
	n.server.StartTLS()
	n.certificate = n.server.Certificate().Raw
	n.served = Serve(n, "pve1", func(why error) { n.slow = append(n.slow, why.Error()) }).(*conn)
	t.Cleanup(func() {
		require.NoError(t, n.served.Close())
		n.server.Close()
	})
	return n
}

func (n *node) note(line string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.log = append(n.log, line)
}

// seen returns and clears the log.
func (n *node) seen() (log []string) {
	n.mu.Lock()
	defer n.mu.Unlock()
	log, n.log = n.log, nil
	return log
}

// hangUp closes pveproxy's connections, and waits until the client can know.
func (n *node) hangUp() {
	n.server.CloseClientConnections()
	for _, t := range n.served.proxy.idle {
		<-t.stirs
	}
}

func (n *node) Close() error { return nil }

func (n *node) Tunnel(context.Context, int) (net.Conn, error) {
	if n.forward != nil {
		return nil, n.forward
	}
	return net.Dial("tcp", n.server.Listener.Addr().String())
}

func (n *node) Run(_ context.Context, c transport.Command) (transport.Result, error) {
	out := `"pvesh"`
	switch text := c.String(); {
	case strings.Contains(text, "assemble_ticket"):
		n.note("ticket")
		out = fmt.Sprintf("PVE:+%d\ncsrf\n", n.key)
	case text == "cat /etc/pve/local/pveproxy-ssl.pem":
		return transport.Result{Exit: 1}, nil
	case text == "cat /etc/pve/local/pve-ssl.pem":
		out = string(pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: n.certificate}))
	default:
		n.note(text)
		if c.Stdin != nil {
			n.stdin = string(c.Stdin)
		}
		if c.Output != nil {
			c.Output(transport.Stdout, out)
		}
	}
	return transport.Result{Stdout: []byte(out)}, nil
}

func (n *node) Batch(ctx context.Context, cs []transport.Command) (results []transport.Result, _ error) {
	for _, c := range cs {
		r, _ := n.Run(ctx, c)
		results = append(results, r)
	}
	return results, nil
}

func (n *node) do(t *testing.T, c Call) (answer string) {
	t.Helper()
	require.NoError(t, Do(t.Context(), n.served, c, &answer))
	return answer
}

func https(w http.ResponseWriter, _ *http.Request) { io.WriteString(w, `{"data":"https"}`) }

var (
	read  = Get("/version", nil)
	write = Call{Method: http.MethodPost, Path: "/pools"}
)

const (
	readByPvesh  = "pvesh get /version --output-format json"
	writeByPvesh = "pvesh create /pools --output-format json"
)

func password(text string) map[string][]secret.String {
	return map[string][]secret.String{"password": {secret.New(text)}}
}

func TestParametersArriveAsTheyWereGiven(t *testing.T) {
	n := newNode(t, func(w http.ResponseWriter, r *http.Request) {
		r.ParseForm()
		json.NewEncoder(w).Encode(map[string]any{"data": r.Form})
	})
	params := url.Values{"list": {"a", "b"}, "empty": {""}, "text": {"grüß €; a&b=c+%2F\n"}}
	for _, method := range []string{http.MethodGet, http.MethodPost, http.MethodPut, http.MethodDelete} {
		var got url.Values
		c := Call{Method: method, Path: Join("/set", "10.0.0.0/8", "a?b #%"), Params: params}
		require.NoError(t, Do(t.Context(), n.served, c, &got))
		require.Equal(t, params, got)
		require.Contains(t, n.seen(), method+" /set/10.0.0.0/8/a?b #%")
	}
	var got url.Values
	c := Call{Method: http.MethodPut, Path: "/set", Params: params, Secrets: password("-p w")}
	require.NoError(t, Do(t.Context(), n.served, c, &got))
	require.Equal(t, "-p w", got.Get("password"))
	require.Len(t, params, 3)
}

func TestAPathOutsideASCIIGoesToPvesh(t *testing.T) {
	n := newNode(t, https)
	n.do(t, Get(Join("/access/users", "zoë@pve"), nil))
	require.Equal(t, []string{"pvesh get /access/users/zoë@pve --output-format json"}, n.seen())
}

func TestATicketIsRenewedWhenItIsOldOrRefused(t *testing.T) {
	n := newNode(t, https)
	n.do(t, read)
	n.do(t, write)
	require.Equal(t, []string{"ticket", "GET /version", "POST /pools"}, n.seen())

	n.mu.Lock()
	n.key++
	n.mu.Unlock()
	require.Equal(t, "https", n.do(t, write))
	require.Equal(t, []string{"401", "ticket", "POST /pools"}, n.seen())

	n.served.proxy.session.made = time.Now().Add(-renewAfter)
	n.do(t, read)
	require.Equal(t, []string{"ticket", "GET /version"}, n.seen())
	require.Empty(t, n.slow)
}

func TestAnotherCertificateIsReadAgainOnce(t *testing.T) {
	n := newNode(t, https)
	n.do(t, read)
	n.seen()
	n.hangUp()
	n.served.proxy.session.certificates = [][]byte{[]byte("replaced")}
	require.Equal(t, "https", n.do(t, write))
	require.Equal(t, []string{"ticket", "POST /pools"}, n.seen())

	n.hangUp()
	n.certificate = []byte("not the listener's")
	n.served.proxy.session.certificates = [][]byte{n.certificate}
	require.Equal(t, "pvesh", n.do(t, write))
	require.Equal(t, []string{"ticket", writeByPvesh}, n.seen())
	require.Equal(t, []string{errCertificate.Error()}, n.slow)
}

func TestAFailureIsRememberedForAWhileAndToldOnce(t *testing.T) {
	n := newNode(t, https)
	n.forward = errors.New("prohibited")
	n.do(t, read)
	n.forward = nil
	n.do(t, write)
	require.Equal(t, []string{readByPvesh, writeByPvesh}, n.seen())
	require.Equal(t, []string{"prohibited"}, n.slow)

	n.served.proxy.failedAt = time.Now().Add(-retryAfter)
	require.Equal(t, "https", n.do(t, read))
}

func TestAHostThatIsDownIsNotTriedTwice(t *testing.T) {
	n := newNode(t, https)
	n.forward = &transport.UnreachableError{Host: "pve1", Phase: "connect", Cause: io.EOF}
	require.ErrorIs(t, Do(t.Context(), n.served, write, nil), n.forward)
	require.Empty(t, n.seen())
	n.forward = nil
	require.Equal(t, "https", n.do(t, write))
}

func TestAWriteWithoutAnAnswerIsNeverSentAgain(t *testing.T) {
	for name, fail := range map[string]func(http.ResponseWriter){
		"hangs up":            func(http.ResponseWriter) { panic(http.ErrAbortHandler) },
		"pvedaemon is silent": func(w http.ResponseWriter) { w.WriteHeader(596) },
		"half an answer":      func(w http.ResponseWriter) { io.WriteString(w, `{"data":`) },
	} {
		t.Run(name, func(t *testing.T) {
			n := newNode(t, func(w http.ResponseWriter, _ *http.Request) { fail(w) })
			for _, method := range []string{http.MethodPost, http.MethodPut, http.MethodDelete} {
				var lost *transport.LostError
				require.ErrorAs(t, Do(t.Context(), n.served, Call{Method: method, Path: "/pools"}, nil), &lost)
			}
			require.Equal(t, "pvesh", n.do(t, read))
			require.Equal(t, []string{"ticket", "POST /pools", "PUT /pools", "DELETE /pools", "GET /version", readByPvesh}, n.seen())
		})
	}
}

func TestAWriteThatPveproxyCannotPassOnGoesToPvesh(t *testing.T) {
	n := newNode(t, func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(statusNoDaemon) })
	require.Equal(t, "pvesh", n.do(t, write))
}

func TestReadsShareATunnelAndSurviveItsEnd(t *testing.T) {
	n := newNode(t, func(w http.ResponseWriter, r *http.Request) { fmt.Fprintf(w, `{"data":%q}`, r.RemoteAddr) })
	first := n.do(t, read)
	n.served.proxy.idle[0].used = time.Now().Add(time.Hour)
	require.Equal(t, first, n.do(t, read))
	n.server.CloseClientConnections()
	require.NotEqual(t, "pvesh", n.do(t, read))
	require.Empty(t, n.slow)
}

func TestAWriteTakesOnlyATunnelThatIsOpenAndWasJustUsed(t *testing.T) {
	n := newNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			panic(http.ErrAbortHandler)
		}
		fmt.Fprintf(w, `{"data":%q}`, r.RemoteAddr)
	})
	usedAt := func(in time.Duration) { n.served.proxy.idle[0].used = time.Now().Add(in) }
	first := n.do(t, read)
	usedAt(time.Hour)
	require.Equal(t, first, n.do(t, write))

	usedAt(-writeIdleLimit)
	second := n.do(t, write)
	require.NotEqual(t, first, second)

	usedAt(time.Hour)
	n.hangUp()
	require.NotContains(t, []string{second, "pvesh"}, n.do(t, write))

	usedAt(time.Hour)
	n.seen()
	require.ErrorAs(t, Do(t.Context(), n.served, Call{Method: http.MethodDelete, Path: "/x"}, nil), new(*transport.LostError))
	require.Equal(t, []string{"DELETE /x"}, n.seen(), "it is not sent again")
}

func TestABatchReadsAtOnceAndWritesInOrder(t *testing.T) {
	var arrived sync.WaitGroup
	arrived.Add(parallelReads)
	n := newNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodGet && r.URL.RawQuery != "" {
			arrived.Done()
			arrived.Wait()
		}
		fmt.Fprintf(w, `{"data":%q}`, r.URL.RawQuery)
	})
	cs := []transport.Command{{Argv: []string{"touch"}, Mutates: true}}
	want := []string{`"pvesh"`}
	for i := range parallelReads {
		cs = append(cs, Get("/many", url.Values{"i": {fmt.Sprint(i)}}).Command(), transport.Command{Argv: []string{"cat"}})
		want = append(want, fmt.Sprintf(`"i=%d"`, i), `"pvesh"`)
	}
	results, err := n.served.Batch(t.Context(), append(cs, write.Command(), read.Command()))
	require.NoError(t, err)
	var got []string
	for _, r := range results {
		got = append(got, r.Out())
	}
	require.Equal(t, append(want, `""`, `""`), got)
	seen := n.seen()
	require.Len(t, seen, len(results)+1, "one ticket for all")
	require.Equal(t, "touch", seen[0])
	require.Equal(t, []string{"POST /pools", "GET /version"}, seen[len(seen)-2:])
}

func TestABatchEndsAtALostWrite(t *testing.T) {
	n := newNode(t, func(w http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodPost {
			panic(http.ErrAbortHandler)
		}
		https(w, r)
	})
	results, err := n.served.Batch(t.Context(), []transport.Command{read.Command(), write.Command(), write.Command()})
	require.ErrorAs(t, err, new(*transport.LostError))
	require.Len(t, results, 1)
	require.Equal(t, []string{"ticket", "GET /version", "POST /pools"}, n.seen())
}

func TestSecretsAreInNoArgumentOutputOrMessage(t *testing.T) {
	n := newNode(t, https)
	for _, method := range []string{http.MethodGet, http.MethodDelete} {
		require.Equal(t, "pvesh", n.do(t, Call{Method: method, Path: "/scan", Secrets: password("hunter2")}), "a query is logged")
	}
	c := Call{Method: http.MethodPost, Path: "/pools", Secrets: password("hunter2")}
	for _, way := range []string{"https", "pvesh"} {
		for _, call := range []Call{write, {Method: http.MethodPost, Path: "/pools", SecretAnswer: true}, c} {
			var lines []string
			cmd := call.Command()
			cmd.Output = func(_ transport.Stream, line string) { lines = append(lines, line) }
			r, err := n.served.Run(t.Context(), cmd)
			require.NoError(t, err)
			require.Contains(t, r.Out(), way)
			require.Equal(t, !call.SecretAnswer && call.Secrets == nil, slices.Contains(lines, r.Out()))
			require.NotContains(t, fmt.Sprintf("%s %#v %+v %v", n.seen(), cmd, cmd.Request, cmd.Identity()), "hunter2")
		}
		n.hangUp()
		n.forward = errors.New("prohibited")
	}
	require.Equal(t, "--noproxy create /pools --password hunter2 --output-format json", strings.ReplaceAll(n.stdin, "\x00", " "))

	_, err := c.Answer(transport.Result{Exit: 255, Stderr: []byte("invalid value 'hunter2'\n")})
	require.EqualError(t, err, "POST /pools: invalid value '(secret)'")

	other := Call{Method: c.Method, Path: c.Path, Secrets: password("a\x00--force")}
	require.NotEqual(t, c.Command().Identity(), other.Command().Identity())
	require.ErrorContains(t, Do(t.Context(), n.served, other, nil), "NUL byte")
}

func TestLongRequestsAndAnswers(t *testing.T) {
	long := strings.Repeat("x", 2*transport.OutputLimit)
	n := newNode(t, func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"data":%q}`, long) })
	require.Len(t, n.do(t, read), len(long))
	require.Equal(t, "pvesh", n.do(t, Call{Method: http.MethodPut, Path: "/x", Params: url.Values{"text": {long}}}))
	require.Greater(t, len(n.stdin), len(long))
}

func TestBothWaysRefuseInTheSameWords(t *testing.T) {
	const unknown = "property is not defined in schema and the schema does not allow additional properties"
	for _, c := range []struct {
		status            int
		body, pvesh, want string
	}{
		{
			400, `{"message":"Parameter verification failed.\n","errors":{"b":"too low","a":"bad\n"}}`,
			"a warning\n400 Parameter verification failed.\nb: too low\na: bad\n\npvesh get <api_path> [OPTIONS]\n",
			"400 Parameter verification failed. a: bad b: too low",
		},
		{
			400, `{"message":"Parameter verification failed.\n","errors":{"foo":"` + unknown + `"}}`,
			"Unknown option: foo\n400 unable to parse option\npvesh get <api_path>\n",
			"400 Parameter verification failed. foo: " + unknown,
		},
		{500, `{"message":"got timeout\n"}`, "trying to acquire lock...\ngot timeout\n", "got timeout"},
		{500, `{"message":"no\n"}`, "no\nproxy handler failed: command 'ssh' failed: exit code 2\n", "no"},
		{404, `{"message":"no such endpoint"}`, "404 no such endpoint at /usr/share/perl5/X.pm line 3\n", "404 no such endpoint"},
		{500, `{"data":null}`, "Internal Server Error\n", "Internal Server Error"},
		{
			501, `{"message":"Method 'GET /version' not implemented"}`, "No 'get' handler defined for '/version'\n",
			"No 'get' handler defined for '/version'",
		},
	} {
		n := newNode(t, func(w http.ResponseWriter, _ *http.Request) {
			w.WriteHeader(c.status)
			io.WriteString(w, c.body)
		})
		want := &Error{Call: "GET /version", Message: c.want}
		require.Equal(t, want, Do(t.Context(), n.served, read, nil))
		require.Equal(t, want, read.Decode(transport.Result{Exit: 255, Stderr: []byte(c.pvesh)}, nil))
	}
}

func TestATaskIsFoundBehindItsProgress(t *testing.T) {
	const upid = "UPID:pve2:00000A1B:0001E240:6930F000:resize:101:root@pam:"
	for out, started := range map[string]bool{
		`"` + upid + `"`:                 true,
		"1%\n2%\n\"" + upid + "\"\n":     true,
		`100%"` + upid + `"`:             true,
		`"1%2%\"` + upid + `\""`:         true,
		`{"upid":"` + upid + `"}`:        false,
		`"UPID: is the name of a field"`: false,
		"":                               false,
	} {
		task, ok := write.Task(transport.Result{Stdout: []byte(out)})
		require.Equal(t, started, ok, out)
		if ok {
			require.Equal(t, []string{upid, "pve2"}, []string{task.UPID, task.Node})
		}
	}
}

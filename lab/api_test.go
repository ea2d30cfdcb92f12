package lab_test

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/url"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stretchr/testify/require"

	"github.com/pxrun/pxrun/lab"
	"github.com/pxrun/pxrun/lab/guest"
)

// apiClient calls the API of pve1 and trusts the cluster's authority.
type apiClient struct {
	t            *testing.T
	l            *lab.Lab
	transport    *http.Transport
	ticket, csrf string
}

func newAPIClient(t *testing.T, l *lab.Lab, dial func(context.Context) (net.Conn, error)) *apiClient {
	t.Helper()
	roots := x509.NewCertPool()
	require.True(t, roots.AppendCertsFromPEM([]byte(onNode(t, l, "pve1", "cat /etc/pve/pve-root-ca.pem").out)))
	c := &apiClient{t: t, l: l, transport: &http.Transport{
		DialContext:       func(ctx context.Context, _, _ string) (net.Conn, error) { return dial(ctx) },
		TLSClientConfig:   &tls.Config{RootCAs: roots, Time: l.TimeOfDay, MinVersion: tls.VersionTLS12, CurvePreferences: []tls.CurveID{tls.X25519}},
		DisableKeepAlives: true,
	}}
	c.login()
	return c
}

func (c *apiClient) login() {
	got := onNode(c.t, c.l, "pve1", "perl -MPVE::AccessControl -MPVE::Cluster -e 'print assemble_ticket()'")
	lines := strings.Fields(got.out)
	require.Len(c.t, lines, 2, got.err)
	c.ticket, c.csrf = lines[0], lines[1]
}

// do makes a call that is written as "METHOD PATH [BODY]". It returns the status line and the body, or the error.
func (c *apiClient) do(line string) string {
	words := append(strings.SplitN(line, " ", 3), "")
	r, err := http.NewRequestWithContext(c.t.Context(), words[0], "https://127.0.0.1:8006/api2/json"+words[1], strings.NewReader(words[2]))
	require.NoError(c.t, err)
	if strings.HasPrefix(words[2], "{") {
		r.Header.Set("Content-Type", "application/json")
	}
	r.Header.Set("Cookie", "PVEAuthCookie="+url.PathEscape(c.ticket))
	r.Header.Set("CSRFPreventionToken", c.csrf)
	answer, err := c.transport.RoundTrip(r)
	if err != nil {
		return err.Error()
	}
	defer answer.Body.Close()
	body, err := io.ReadAll(answer.Body)
	require.NoError(c.t, err)
	return answer.Status + "|" + string(body)
}

func (c *apiClient) expect(line, want string) {
	c.t.Helper()
	require.Contains(c.t, c.do(line), want, line)
}

// startTask makes a call that returns a task, and returns the task's path.
func (c *apiClient) startTask(line string) string {
	_, body, _ := strings.Cut(c.do(line), "|")
	var answer struct{ Data string }
	require.NoError(c.t, json.Unmarshal([]byte(body), &answer))
	require.Regexp(c.t, "^UPID:", answer.Data, body)
	return "/nodes/" + strings.Split(answer.Data, ":")[1] + "/tasks/" + url.PathEscape(answer.Data)
}

// withAPI runs a test on a cluster of three nodes, in virtual time. VM 100 runs on pve2.
func withAPI(t *testing.T, test func(*testing.T, *lab.Lab, *apiClient)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		spec := threeNodes()
		l, err := lab.New(spec)
		require.NoError(t, err)
		defer l.Close()
		require.NoError(t, l.Form(t.Context(), lab.Formed{Corosync: apiConf}))
		require.NoError(t, l.AddGuest(t.Context(), "pve2", guest.Spec{ID: 100, Running: true}))
		test(t, l, newAPIClient(t, l, func(ctx context.Context) (net.Conn, error) { return l.DialAPI(ctx, "pve1") }))
	})
}

const apiConf = `nodelist {
  node {
    name: pve1
    nodeid: 1
    quorum_votes: 1
    ring0_addr: 10.0.1.1
  }
  node {
    name: pve2
    nodeid: 2
    quorum_votes: 1
    ring0_addr: 10.0.1.2
  }
  node {
    name: pve3
    nodeid: 3
    quorum_votes: 1
    ring0_addr: 10.0.1.3
  }
}
quorum {
  provider: corosync_votequorum
}
totem {
  cluster_name: lab
  config_version: 3
  version: 2
}
`

func TestAPIAnswersAsPveproxy(t *testing.T) {
	withAPI(t, func(t *testing.T, l *lab.Lab, c *apiClient) {
		const graph = "/cluster/metrics/server/graph"
		l.ResetWrites()
		for _, step := range [][2]string{
			{"GET /cluster/metrics/server", `200 OK|{"data":[]}`},
			{"GET /cluster/nextid", `{"data":"101"}`},
			{"GET /nodes/pve2/qemu/100/migrate?target=pve1", `"running":1`},
			{"GET /nodes/pve9/status", "500 hostname lookup 'pve9' failed"},
			{"GET /nothing", `501 Method 'GET /nothing' not implemented|{"data":null,"message":"Method`},
			{"GET " + graph, `500 status server entry 'graph' does not exist|{"data":null,"message":"status server entry 'graph' does not exist\n"}`},
			{"GET /version?x=1", `400 Parameter verification failed.|{"data":null,"errors":{"x":"property is not defined in schema`},
			{"DELETE " + graph + " a=1", "501 Unexpected content for method 'DELETE'"},
			{"POST " + graph + " type=graphite&server=a&port=1&disable=yes", `"disable":"type check ('boolean') failed - got 'yes'"`},
			{"POST " + graph + " type=graphite&server=a&server=b&port=1", `"server":"type check ('string') failed - got ARRAY`},
			{"POST " + graph + " type=graphite&id=other", `"id":"duplicate parameter`},
		} {
			c.expect(step[0], step[1])
		}
		require.Empty(t, l.Writes())
		c.expect("POST "+graph+" type=graphite&server=a&port=1&path=p", `200 OK|{"data":null}`)
		require.Equal(t, "POST "+graph, l.Writes()[0].Session)
		l.ResetWrites()
		c.expect("GET /nodes/pve3/storage/local/content", `200 OK|{"data":[`)
		require.Equal(t, "pve3: pvedaemon worker: mkdir /var/lib/vz/import", l.Writes()[0].String(), "a GET is audited too")
		c.expect("PUT "+graph+` {"server":"b","port":2003,"disable":true,"delete":["path"]}`, "200 OK")
		c.expect("GET "+graph, `{"data":{"disable":1,"port":2003,"server":"b","type":"graphite"}}`)

		c.expect("POST /access/users userid=zo%C3%AB@pve", "200 OK")
		c.expect("PUT /access/users/zo%C3%AB@pve comment=x", "no such user")
		c.expect("PUT /access/users/zo%EB@pve comment=x", "200 OK")

		c.csrf = ""
		c.expect("DELETE "+graph, "401 Permission denied - invalid csrf token")
		c.expect("GET /version", "200 OK")
		addFault(t, l, lab.Fault{Kind: "time-skip", Value: "2h"})
		c.expect("GET /version", "401 Authentication failed!")
		c.login()
		c.expect("DELETE "+graph, "200 OK")
	})
}

func TestAPITasksRunAfterTheAnswer(t *testing.T) {
	withAPI(t, func(t *testing.T, l *lab.Lab, c *apiClient) {
		finish := func() { require.NoError(t, l.Clock().Sleep(t.Context(), 5*time.Minute)) }
		const migrate = "POST /nodes/pve2/qemu/100/migrate target=pve3&online=1&with-local-disks=1"
		addFault(t, l, lab.Fault{Kind: "fail", Phase: "migrate:locked", Value: "it broke"})
		task := c.startTask(migrate)
		finish()
		require.Regexp(t, `"exitstatus":"(it broke|migration aborted)`, c.do("GET "+task+"/status"))

		task = c.startTask(migrate)
		c.expect("GET "+task+"/status", `"status":"running"`)
		finish()
		c.expect("GET "+task+"/status", `"exitstatus":"OK"`)
		c.expect("GET "+task+"/log?limit=0", `"t":"TASK OK"}],"total":`)
		require.Equal(t, 1, strings.Count(c.do("GET "+task+"/log?start=1&limit=1"), `"n":`))
		c.expect("GET /nodes/pve1/tasks/x/status", "unable to parse worker upid")

		task = c.startTask("POST /nodes/pve3/qemu/100/migrate target=pve2&online=1&with-local-disks=1")
		off := addFault(t, l, lab.Fault{Kind: "power-off", Target: "pve3"})
		c.expect("GET "+task+"/status", "595 No route to host")
		require.NoError(t, l.ClearFault(off))
		finish()
		c.expect("GET "+task+"/status", `"exitstatus":"unexpected status"`)
	})
}

func TestFaultsHitTheAPI(t *testing.T) {
	withAPI(t, func(t *testing.T, l *lab.Lab, c *apiClient) {
		const add = "POST /cluster/metrics/server/graph type=graphite&server=a&port=1"
		for _, step := range []struct {
			fault      lab.Fault
			call, want string
		}{
			{lab.Fault{Kind: "fail", Match: "^pvesh get /version", Value: "5:broken"}, "GET /version", "500 broken"},
			{lab.Fault{Kind: "lie", Match: "^pvesh create .* --port 1"}, add, `200 OK|{"data":null}`},
			{lab.Fault{Kind: "die", Match: "^pvesh create"}, add, "EOF"},
			{lab.Fault{Kind: "hang", Target: "pve2", Match: "^pvesh get"}, "GET /nodes/pve2/status", "596 Connection timed out"},
			{lab.Fault{Kind: "pmxcfs-hang", Target: "pve2"}, "GET /nodes/pve2/status", "596 Connection timed out"},
			{lab.Fault{Kind: "cfs-lock", Target: "pve2", Value: "file-status_cfg"}, add, "500 cfs-lock 'file-status_cfg' error: got lock request timeout"},
			{lab.Fault{Kind: "skew", Target: "pve2", Value: "-10m"}, "GET /nodes/pve2/status", "401 "},
			{lab.Fault{Kind: "pveproxy-down", Target: "pve2"}, "GET /nodes/pve2/status", "595 Connection refused"},
			{lab.Fault{Kind: "pveproxy-down", Target: "pve1"}, "GET /version", "connection refused"},
		} {
			id := addFault(t, l, step.fault)
			c.expect(step.call, step.want)
			require.NoError(t, l.ClearFault(id))
			c.expect("GET /cluster/metrics/server", `{"data":[]}`)
		}
		addFault(t, l, lab.Fault{Kind: "partition", Value: "pve1|pve2,pve3"})
		require.NoError(t, l.Clock().Sleep(t.Context(), time.Minute))
		c.expect(add, "no quorum!")
	})
}

func TestAPICostsLessThanPvesh(t *testing.T) {
	withAPI(t, func(t *testing.T, l *lab.Lab, c *apiClient) {
		took := func(f func()) time.Duration {
			before := l.Clock().Elapsed()
			f()
			return l.Clock().Elapsed() - before
		}
		l.ResetCosts()
		require.Equal(t, 220*time.Millisecond, took(c.login))
		require.Equal(t, 12*time.Millisecond, took(func() { c.expect("GET /version", "200 OK") }))
		for _, line := range []string{"pvesh get /version", `printf '%s\0' get /version | perl -e 'BEGIN {} use PVE::CLI::pvesh'`} {
			require.Equal(t, time.Second, took(func() { require.Contains(t, onNode(t, l, "pve1", line).out, `"release"`) }))
		}
		require.Equal(t, map[string]int{"perl": 2, "pvesh": 1}, l.PerlStarts())
		require.Equal(t, 1, l.APIRequests())
	})
}

func TestPveproxyReadsItsFilesAtStart(t *testing.T) {
	withAPI(t, func(t *testing.T, l *lab.Lab, c *apiClient) {
		run := func(line string) { require.Zero(t, onNode(t, l, "pve1", line).code, line) }
		c.transport.TLSClientConfig.ServerName = "pve2"
		run("for e in pem key; do cat /etc/pve/nodes/pve2/pve-ssl.$e >/etc/pve/local/pveproxy-ssl.$e; done")
		c.expect("GET /version", "not pve2")
		run("systemctl restart pveproxy")
		c.expect("GET /version", "200 OK")
		run("echo LISTEN_IP=192.0.2.11 >/etc/default/pveproxy && systemctl reload pveproxy")
		c.expect("GET /version", "200 OK")
		run("systemctl restart pveproxy")
		c.expect("GET /version", "connection refused")
		run("echo LISTEN_IP=198.51.100.9 >/etc/default/pveproxy && ! systemctl restart pveproxy")
	})
}

func TestAPIIsReachedThroughSSH(t *testing.T) {
	l := start(t, threeNodes())
	a, err := l.Access(t.TempDir())
	require.NoError(t, err)
	ssh := login(t, l, a, "pve1:22")
	c := newAPIClient(t, l, func(ctx context.Context) (net.Conn, error) { return ssh.DialContext(ctx, "tcp", "127.0.0.1:8006") })
	c.expect("GET /version", `"release"`)
	addFault(t, l, lab.Fault{Kind: "no-forwarding", Target: "pve1"})
	c.expect("GET /version", "administratively prohibited")
}

func TestAPIGivesJobsAndOptionsTheirTypes(t *testing.T) {
	withAPI(t, func(t *testing.T, l *lab.Lab, c *apiClient) {
		c.expect(`POST /cluster/backup {"id":"job","schedule":"03:00","vmid":"100","comment":"12","notes-template":"7","bwlimit":100,`+
			`"quiet":1,"exclude-path":["/a","/b"],"fleecing":"storage=local,enabled=yes","prune-backups":"keep-last=3,keep-daily=2"}`, "200 OK")
		c.expect("PUT /cluster/backup/job enabled=0", "200 OK")
		c.expect("GET /cluster/backup/job", `{"bwlimit":100,"comment":"12","enabled":0,"exclude-path":["/a","/b"],`+
			`"fleecing":{"enabled":1,"storage":"local"},"id":"job","notes-template":"7",`+
			`"prune-backups":{"keep-daily":"2","keep-last":"3"},"quiet":1,"schedule":"03:00","type":"vzdump","vmid":"100"}`)
		require.Contains(t, onNode(t, l, "pve1", "cat /etc/pve/jobs.cfg").out,
			"\texclude-path /a\n\texclude-path /b\n\tfleecing 1,storage=local\n\tnotes-template 7\n\tprune-backups keep-daily=2,keep-last=3\n")
		c.expect("PUT /cluster/backup/job delete=quiet&delete=comment", "200 OK")
		c.expect("DELETE /cluster/backup/other", "500 400 Parameter verification failed.")

		c.expect(`PUT /cluster/options {"max_workers":3,"next-id":"lower=200","registered-tags":"a;b","description":"12",`+
			`"user-tag-access":"user-allow=list,user-allow-list=x;y","tag-style":"case-sensitive=1"}`, "200 OK")
		c.expect("GET /cluster/options", `{"allowed-tags":["a","b","x","y"],"description":"12\n","keyboard":"en-us",`+
			`"mac_prefix":"BC:24:11","max_workers":"3","next-id":{"lower":"200"},"registered-tags":["a","b"],`+
			`"tag-style":{"case-sensitive":1},"user-tag-access":{"user-allow":"list","user-allow-list":["x","y"]}}`)
		c.expect("GET /nodes/pve2/qemu/100/migrate?target=pve2", `"allowed_nodes":["pve1","pve3"]`)
		c.expect("POST /nodes/pve2/qemu/100/migrate target=pve3", "500 can't migrate running VM without --online")
		c.expect("POST /nodes/pve2/qemu/100/migrate target=pve2", `400 Parameter verification failed.|{"data":null,"errors":{"target":"target is local node."}`)
	})
}

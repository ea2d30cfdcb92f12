// Package pveproxy serves a node's API over HTTPS, from the routes that pvesh uses (pve-manager 9.2.11, pve-http-server 6).
// It knows one user, root@pam, whose ticket is made on the node. Connections are in memory: no real port is opened.
package pveproxy

import (
	"bufio"
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"net/netip"
	"os"
	"regexp"
	"sync"
	"syscall"
	"time"

	"github.com/pxrun/pxrun/lab/cluster"
	"github.com/pxrun/pxrun/lab/machine"
)

// Where the API is served, and by which unit.
const (
	Port = 8006
	Unit = "pveproxy.service"
)

const (
	// idleTimeout is real time, since the client's timers do not follow a fast lab.
	idleTimeout        = 5 * time.Second
	requestsPerConnect = 100
	workers            = 3
)

// Options connect a server with its lab.
type Options struct {
	// Peer returns the server of another node, or nil.
	Peer func(node string) *Server
	// Intercept is asked before each call, which it gets as a command line of pvesh. It may wait. A failure replaces the call.
	Intercept func(ctx context.Context, pvesh []string) *Failure
	// OnRequest hears of each request of a client.
	OnRequest func()
	// ShowCommand is the one-liner of Perl that builds the command of a VM's next start.
	ShowCommand machine.Program
}

// Failure is what a fault makes of a call. With Exit 0 the call does nothing and reports success.
type Failure struct {
	Text   string
	Exit   int
	Killed bool
}

// Server is the pveproxy of one node.
type Server struct {
	node *cluster.Node
	m    *machine.Machine
	opt  Options
	busy chan struct{} // has an element for each worker that is in use

	mu sync.Mutex
	// What pveproxy has read at its start.
	cert, key []byte
	custom    bool
	listen    netip.Addr // invalid for all addresses
	open      map[net.Conn]context.CancelFunc
	// Until oldUntil, every second handshake is with a worker from before the last reload.
	oldCert, oldKey []byte
	oldUntil        time.Time
	handshakes      int
}

// Install makes the node's unit pveproxy serve the API, and adds the calls of perl that clients need.
func Install(node *cluster.Node, o Options) *Server {
	s := &Server{node: node, m: node.Machine(), opt: o, busy: make(chan struct{}, workers), open: map[net.Conn]context.CancelFunc{}}
	state, _ := s.m.Unit(Unit)
	unit := state.Unit
	unit.OnStart = func(context.Context) error { return s.start() }
	unit.OnReload = func(context.Context) error { s.reload(); return nil }
	unit.OnStop = func(context.Context) error { s.dropAll(); return nil }
	s.m.AddUnit(unit)
	s.installPages()
	s.m.Register("perl", s.perl)
	s.listen = s.configuredAddress()
	s.load()
	return s
}

var listenIP = regexp.MustCompile(`(?m)^LISTEN_IP=["']?([^"'\s]+)`)

// configuredAddress is invalid if pveproxy is to listen on all addresses.
func (s *Server) configuredAddress() (listen netip.Addr) {
	settings, _ := s.m.FS.ReadFile("/etc/default/pveproxy") // most nodes have none
	if found := listenIP.FindSubmatch(settings); found != nil {
		listen, _ = netip.ParseAddr(string(found[1])) // an invalid one is ignored
	}
	return listen
}

func (s *Server) canBind(addr netip.Addr) bool {
	return !addr.IsValid() || addr.IsUnspecified() || s.m.Owns(addr.WithZone(""))
}

// start binds the socket, which a reload keeps (pve-common 9, Daemon.pm, create_reusable_socket).
func (s *Server) start() error {
	listen := s.configuredAddress()
	if !s.canBind(listen) {
		return errors.New("unable to create socket - Cannot assign requested address")
	}
	s.load()
	s.mu.Lock()
	defer s.mu.Unlock()
	s.listen = listen
	return nil
}

// load reads the certificate. Later changes of the files need a restart or a reload.
func (s *Server) load() {
	home := "nodes/" + s.node.Name()
	cert, key := s.node.Peek(home+"/pveproxy-ssl.pem"), s.node.Peek(home+"/pveproxy-ssl.key")
	custom := cert != nil && key != nil
	if !custom {
		cert, key = s.node.Peek(home+"/pve-ssl.pem"), s.node.Peek(home+"/pve-ssl.key")
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.cert, s.key, s.custom = cert, key, custom
}

// reload lets the old workers go on for 5 s. The lab shows that only where a custom certificate comes or goes.
func (s *Server) reload() {
	s.mu.Lock()
	cert, key, custom := s.cert, s.key, s.custom
	s.mu.Unlock()
	s.load()
	until := s.m.Now().Add(5 * time.Second)
	s.mu.Lock()
	defer s.mu.Unlock()
	if cert != nil && (custom || s.custom) {
		s.oldCert, s.oldKey, s.oldUntil, s.handshakes = cert, key, until, 0
	}
}

// certificate is what the server shows. One that started without /etc/pve keeps trying.
func (s *Server) certificate(*tls.ClientHelloInfo) (*tls.Certificate, error) {
	loaded := func() (cert, key []byte) {
		s.mu.Lock()
		defer s.mu.Unlock()
		return s.cert, s.key
	}
	if cert, _ := loaded(); cert == nil {
		s.load()
	}
	cert, key := loaded()
	now := s.m.Now()
	s.mu.Lock()
	if s.handshakes++; s.handshakes%2 == 0 && now.Before(s.oldUntil) {
		cert, key = s.oldCert, s.oldKey
	}
	s.mu.Unlock()
	pair, err := tls.X509KeyPair(cert, key)
	return &pair, err
}

func (s *Server) runs(unit string) bool {
	state, _ := s.m.Unit(unit)
	return s.m.Up() && state.Active == "active"
}

func (s *Server) listensAt(addr netip.Addr) bool {
	s.mu.Lock()
	listen := s.listen
	s.mu.Unlock()
	return s.runs(Unit) && (!listen.IsValid() || listen.IsUnspecified() || listen == addr)
}

// Dial opens a connection to the port at one of the node's addresses.
func (s *Server) Dial(at netip.Addr) (net.Conn, error) {
	near, far := net.Pipe()
	if !s.listensAt(at) || !s.m.Work([]string{"pveproxy worker"}, func(ctx context.Context) { s.serve(ctx, far) }) {
		return nil, os.NewSyscallError("connect", syscall.ECONNREFUSED)
	}
	return near, nil
}

func (s *Server) dropAll() {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, cancel := range s.open {
		cancel()
	}
}

// serve answers the requests of one connection. An error ends the connection, as do 100 requests and 5 s of silence.
func (s *Server) serve(ctx context.Context, raw net.Conn) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	hangUp := func() { _ = raw.Close() }
	defer hangUp()
	defer context.AfterFunc(ctx, hangUp)()
	s.mu.Lock()
	s.open[raw] = cancel
	s.mu.Unlock()
	defer func() {
		s.mu.Lock()
		defer s.mu.Unlock()
		delete(s.open, raw)
	}()
	conn := tls.Server(raw, &tls.Config{
		GetCertificate: s.certificate, MinVersion: tls.VersionTLS12, SessionTicketsDisabled: true,
		CurvePreferences: []tls.CurveID{tls.X25519, tls.CurveP256}, // the cheapest
	})
	in := bufio.NewReader(conn)
	for left := requestsPerConnect; ; left-- {
		_ = raw.SetDeadline(time.Now().Add(idleTimeout)) // fails only if it is closed, and so does the read
		request, err := http.ReadRequest(in)
		if err != nil || !s.runs(Unit) {
			return
		}
		s.opt.OnRequest()
		c, answer := readCall(request)
		if answer == nil {
			answer = s.answer(ctx, c)
		}
		if answer == nil {
			return
		}
		last := left == 1 || request.Close || answer.status >= http.StatusBadRequest
		_ = raw.SetDeadline(time.Now().Add(idleTimeout))
		if _, err := conn.Write(answer.encode(last)); err != nil || last {
			return
		}
	}
}

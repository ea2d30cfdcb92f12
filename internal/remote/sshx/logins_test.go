package sshx

import (
	"context"
	"errors"
	"net"
	"path/filepath"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/pxrun/pxrun/internal/base/secret"
	"github.com/pxrun/pxrun/internal/remote/transport"
	"github.com/pxrun/pxrun/internal/testkit/distance"
	"github.com/pxrun/pxrun/inventory"
	"github.com/stretchr/testify/require"
	"golang.org/x/crypto/ssh"
	"golang.org/x/crypto/ssh/agent"
)

// person answers "sesame", and notes the questions.
type person struct {
	mu    sync.Mutex
	asked []string
}

func (p *person) prompt(_ context.Context, question string) (secret.String, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.asked = append(p.asked, question)
	return secret.New("sesame"), nil
}

// inMemory leads every address to the server that pick gives, so that time can be simulated.
func inMemory(t *testing.T, pick func(address string) *server) func(context.Context, string, string) (net.Conn, error) {
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	return func(_ context.Context, _, address string) (net.Conn, error) {
		near, far, ended := distance.Pipe(time.Millisecond)
		s := pick(address)
		serving.Go(ended)
		serving.Go(func() { s.connection(far) })
		return near, nil
	}
}

func pinned(name, address string, s *server) inventory.Host {
	return inventory.Host{Name: name, Address: address, SSH: inventory.SSH{HostKey: string(ssh.MarshalAuthorizedKey(s.hostKey.PublicKey()))}}
}

func logIn(t *testing.T, d *Dialer, h inventory.Host) {
	t.Helper()
	c, err := d.Dial(t.Context(), h)
	require.NoError(t, err)
	require.NoError(t, c.Close())
}

func TestNoQuestionAfterAKeyHasWorked(t *testing.T) {
	key, path := newKey(t)
	locked := encryptedKey(t, "sesame")
	ways := map[string]func(ctx context.Context, d *Dialer, h inventory.Host) (transport.Conn, error){
		"again": func(ctx context.Context, d *Dialer, h inventory.Host) (transport.Conn, error) { return d.Dial(ctx, h) },
		"at another address": func(ctx context.Context, d *Dialer, h inventory.Host) (transport.Conn, error) {
			return d.DialAnew(ctx, h, "192.0.2.99")
		},
		"by another dialer": func(ctx context.Context, d *Dialer, h inventory.Host) (transport.Conn, error) {
			other := New(d.cfg)
			defer other.Close()
			return other.Dial(ctx, h)
		},
		"in a later process": func(ctx context.Context, d *Dialer, h inventory.Host) (transport.Conn, error) {
			cfg := d.cfg
			cfg.Logins, cfg.ExtraIdentities = &Logins{}, []string{path}
			cfg.Logins.ExpectKeys([]string{h.Name})
			other := New(cfg)
			defer other.Close()
			return other.Dial(ctx, h)
		},
		"as a jump host of another name": func(ctx context.Context, d *Dialer, h inventory.Host) (transport.Conn, error) {
			cfg := d.cfg
			h.Name = "hop"
			cfg.Site, cfg.ExtraIdentities = &inventory.Site{Hosts: []inventory.Host{h}}, []string{path}
			other := New(cfg)
			defer other.Close()
			return other.Dial(ctx, inventory.Host{Name: "behind", Address: "192.0.2.50", SSH: inventory.SSH{Jump: []string{"hop"}}})
		},
	}
	for name, dial := range ways {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				up := newServer(t)
				up.allow = []ssh.PublicKey{key.PublicKey()}
				booting := &server{t: t, hostKey: up.hostKey, allow: []ssh.PublicKey{locked.public}, password: "sesame", questions: []string{"Password: "}}
				now, p := up, &person{}
				d := dialer(t, Config{
					ExtraIdentities: []string{path, locked.path}, Prompt: p.prompt, Logins: &Logins{},
					DialContext: inMemory(t, func(string) *server { return now }),
				})
				h := pinned("pve1", "192.0.2.11", up)
				logIn(t, d, h)
				require.True(t, d.LoggedInByKey("pve1"))
				now = booting
				_, err := dial(t.Context(), d, h)
				require.ErrorContains(t, err, "login as root refused")
				require.Empty(t, p.asked)
				now = up
				logIn(t, d, h)
			})
		})
	}
}

func TestATypedPasswordIsUsedAgain(t *testing.T) {
	for name, tt := range map[string]struct {
		password  string
		questions []string
		asked     int // by three logins
	}{
		"password":             {password: "sesame", asked: 1},
		"keyboard-interactive": {questions: []string{"Password: "}, asked: 1},
		"with a one-time code": {questions: []string{"One-time password: ", "Password: "}, asked: 4},
	} {
		t.Run(name, func(t *testing.T) {
			s, p := newServer(t), &person{}
			s.password, s.questions = tt.password, tt.questions
			d := dialer(t, Config{Prompt: p.prompt}, s.serve())
			var logins sync.WaitGroup
			for range 3 {
				logins.Go(func() { logIn(t, d, s.host()) })
			}
			logins.Wait()
			require.Len(t, p.asked, tt.asked)
			require.False(t, d.LoggedInByKey("pve1"))
		})
	}
}

func TestAnotherMachineOfTheSameNameHasAFirstLogin(t *testing.T) {
	p := &person{}
	old, reinstalled := newServer(t), newServer(t)
	old.password, reinstalled.password = "sesame", "sesame"
	d := dialer(t, Config{Prompt: p.prompt}, old.serve(), reinstalled.serve())
	logIn(t, d, old.host())
	logIn(t, d, reinstalled.host())
	require.Len(t, p.asked, 2)
}

func TestAnOpenQuestionHoldsNobodyUpAndExpires(t *testing.T) {
	key, path := newKey(t)
	locked := encryptedKey(t, "sesame")
	for name, wants := range map[string]func(*server){
		"password":   func(s *server) { s.password, s.questions = "sesame", []string{"Password: "} },
		"passphrase": func(s *server) { s.allow, s.password = []ssh.PublicKey{locked.public}, "sesame" },
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				asking, open := newServer(t), newServer(t)
				wants(asking)
				open.allow = []ssh.PublicKey{key.PublicKey()}
				var asked atomic.Int32
				shown := make(chan struct{}, 2)
				d := dialer(t, Config{
					ExtraIdentities: []string{locked.path, path}, Parallel: 1,
					DialContext: inMemory(t, func(address string) *server {
						return map[string]*server{"192.0.2.11:22": asking, "192.0.2.12:22": open}[address]
					}),
					Prompt: func(ctx context.Context, _ string) (secret.String, error) {
						asked.Add(1)
						shown <- struct{}{}
						<-ctx.Done()
						return secret.String{}, context.Cause(ctx)
					},
				})
				failed := make(chan error, 1)
				go func() {
					_, err := d.Dial(t.Context(), pinned("pve1", "192.0.2.11", asking))
					failed <- err
				}()
				<-shown
				logIn(t, d, pinned("pve2", "192.0.2.12", open))
				require.Empty(t, failed)
				require.ErrorContains(t, <-failed, "no input within two minutes")
				require.EqualValues(t, 1, asked.Load())
			})
		})
	}
}

// hesitant is an agent that waits for a confirmation which never comes.
type hesitant struct {
	agent.Agent
	asked func()
	over  <-chan struct{}
}

func (h hesitant) Sign(ssh.PublicKey, []byte) (*ssh.Signature, error) {
	h.asked()
	<-h.over
	return nil, errors.New("not confirmed")
}

func TestALoginDoesNotOutwaitItsContextForAnAgent(t *testing.T) {
	inner, public := startAgent(t)
	toInner, err := net.Dial("unix", inner)
	require.NoError(t, err)
	defer toInner.Close()
	socket := filepath.Join(t.TempDir(), "agent")
	l, err := net.Listen("unix", socket)
	require.NoError(t, err)
	defer l.Close()
	ctx, interrupt := context.WithCancel(t.Context())
	var serving sync.WaitGroup
	t.Cleanup(serving.Wait)
	serving.Go(func() {
		if c, err := l.Accept(); err == nil {
			defer c.Close()
			_ = agent.ServeAgent(hesitant{agent.NewClient(toInner), interrupt, t.Context().Done()}, c)
		}
	})
	s := newServer(t)
	s.allow = []ssh.PublicKey{public}
	d := dialer(t, Config{Agent: socket}, s.serve())
	_, err = d.Dial(ctx, s.host())
	require.ErrorIs(t, err, context.Canceled)
	d.Close()
}

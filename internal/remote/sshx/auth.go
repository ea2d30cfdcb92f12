package sshx

import (
	"context"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"
	"sync"

	"github.com/pxrun/pxrun/internal/base/lazy"
	"github.com/pxrun/pxrun/internal/base/lists"
	"golang.org/x/crypto/ssh"
)

// login is one attempt to log in: the methods, and what was tried for the message of its failure.
type login struct {
	*handshake
	ctx     context.Context
	hostKey *hostKeyCheck
	offers  []offer
	ask     ask

	unlock   func() // of remoteAccount.first; nil unless it is held
	typed    proof
	answered bool // the server got more than keys
	withheld bool // the server wanted an answer, and nobody was asked
	asked    bool // the configured password has answered a question

	mu   sync.Mutex
	last *offer // the key that signed last: if the login succeeds, it was this one
}

// methods lists the ways to prove who we are, silent ones first.
func (l *login) methods() []ssh.AuthMethod {
	var list []ssh.AuthMethod
	if len(l.offers) > 0 {
		signers := make([]ssh.Signer, len(l.offers))
		for i := range l.offers {
			signers[i] = l.watched(&l.offers[i])
		}
		list = append(list, ssh.PublicKeys(signers...))
	}
	if !l.ep.password.Empty() {
		list = append(list, ssh.PasswordCallback(func() (string, error) {
			l.answered = true
			return l.ep.password.Reveal(), nil
		}))
	}
	if !l.ep.password.Empty() || l.ask != nil {
		list = append(list, ssh.KeyboardInteractive(l.challenge))
	}
	if l.ep.password.Empty() && l.ask != nil {
		list = append(list, ssh.PasswordCallback(func() (string, error) {
			return l.answer(fmt.Sprintf("Password for %s@%s: ", l.ep.user, l.ep.name), "Password:")
		}))
	}
	return list
}

// challenge answers keyboard-interactive questions: the first hidden one with the password if there is one, everything
// else as answer does.
func (l *login) challenge(_, instruction string, questions []string, echos []bool) (answers []string, err error) {
	answers = make([]string, len(questions))
	for i, q := range questions {
		if !echos[i] && !l.ep.password.Empty() && !l.asked {
			l.asked, l.answered = true, true
			answers[i] = l.ep.password.Reveal()
			continue
		}
		if l.ask == nil {
			return nil, fmt.Errorf("the server asks %q, but there is no terminal to prompt on", strings.TrimSpace(q))
		}
		prompt := fmt.Sprintf("%s@%s: %s", l.ep.user, l.ep.name, q)
		if instruction != "" {
			prompt = instruction + "\n" + prompt
		}
		if answers[i], err = l.answer(prompt, q); err != nil {
			return nil, err
		}
	}
	return answers, nil
}

// passwordQuestion matches what PAM asks for an account's password, but not for a new or a one-time one.
var passwordQuestion = lazy.Compile(`(?i)^\s*(\S+'s |ldap |unix )?passw`)

// errWithheld ends a login that would need a question which the first one did not.
var errWithheld = errors.New("only the first login asks for a password")

// answer asks the person during the first login to an account. Later ones repeat the password that worked, and ask only
// for the one-time codes that the first needed too.
func (l *login) answer(prompt, question string) (string, error) {
	defer l.pause()()
	logins, password := l.dialer.logins, passwordQuestion.MatchString(question)
	account := logins.account(l)
	if logins.known(account, l) == nil && l.unlock == nil {
		var err error
		if l.unlock, err = take(l.ctx, account.first); err != nil { // another connection may be asking already
			return "", err
		}
	}
	l.answered = true
	switch known := logins.known(account, l); {
	case known == nil || slices.Contains(known.codes, question):
	case password && !known.password.Empty():
		return known.password.Reveal(), nil
	default:
		l.withheld = true
		return "", errWithheld
	}
	word, err := l.ask(l.ctx, prompt)
	if password {
		l.typed.password = word
	} else {
		l.typed.codes = append(l.typed.codes, question)
	}
	return word.Reveal(), err
}

// watched notes when a key signs. It does not wait for the signature beyond the attempt: an agent may wait for a person.
func (l *login) watched(o *offer) ssh.Signer {
	sign := func(with ssh.AlgorithmSigner, random io.Reader, data []byte, algorithm string) (*ssh.Signature, error) {
		l.mu.Lock()
		l.last = o
		l.mu.Unlock()
		if !o.inAgent {
			return with.SignWithAlgorithm(random, data, algorithm)
		}
		return l.dialer.agents.sign(l.ctx, func() (*ssh.Signature, error) { return with.SignWithAlgorithm(random, data, algorithm) })
	}
	switch s := o.Signer.(type) {
	case ssh.MultiAlgorithmSigner:
		return &watchedMulti{MultiAlgorithmSigner: s, sign: sign}
	case ssh.AlgorithmSigner:
		return &watchedSigner{AlgorithmSigner: s, sign: sign}
	default:
		return s
	}
}

// accepted is the key that opened the host; nil if it was none.
func (l *login) accepted() *offer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.last
}

// tried lists what the server did not accept.
func (l *login) tried() string {
	parts := lists.Map(l.offers, func(o offer) string { return o.fingerprint() + " (" + o.source + ")" })
	if !l.ep.password.Empty() || l.answered && !l.withheld {
		parts = append(parts, "a password")
	}
	if len(parts) == 0 {
		return "nothing: there is no key, agent or password"
	}
	return strings.Join(parts, ", ")
}

type signing func(with ssh.AlgorithmSigner, random io.Reader, data []byte, algorithm string) (*ssh.Signature, error)

type watchedSigner struct {
	ssh.AlgorithmSigner
	sign signing
}

// SignWithAlgorithm notes the use of the key.
func (w *watchedSigner) SignWithAlgorithm(random io.Reader, data []byte, algorithm string) (*ssh.Signature, error) {
	return w.sign(w.AlgorithmSigner, random, data, algorithm)
}

type watchedMulti struct {
	ssh.MultiAlgorithmSigner
	sign signing
}

// SignWithAlgorithm notes the use of the key.
func (w *watchedMulti) SignWithAlgorithm(random io.Reader, data []byte, algorithm string) (*ssh.Signature, error) {
	return w.sign(w.MultiAlgorithmSigner, random, data, algorithm)
}

package server

import (
	"maps"
	"net/netip"
	"sync"
	"time"

	"golang.org/x/time/rate"
)

const (
	maxHeaderBytes = 32 << 10
	maxBodyBytes   = 64 << 10
	headerTimeout  = 10 * time.Second
	requestTimeout = 30 * time.Second
	writeTimeout   = 30 * time.Second
	idleTimeout    = 2 * time.Minute
	maxRateKeys    = 10_000
)

// limits leave space for 200 browsers of one person behind one address, all of which sign in at once.
// People and addresses are counted apart, so a stranger cannot use up the requests of those who have signed in.
type limits struct {
	requests, acts, signIns rateLimit // by person
	strangers, failures     rateLimit // by address
	warnings                rateLimit // by source
	streams                 quota     // by person
	connections, unverified quota     // by address
}

func newLimits() *limits {
	return &limits{
		requests:    rateLimit{perSecond: 300, burst: 3000},
		acts:        rateLimit{perSecond: 1, burst: 60},
		signIns:     rateLimit{perSecond: 0.1, burst: 300},
		strangers:   rateLimit{perSecond: 20, burst: 1200},
		failures:    rateLimit{perSecond: 1, burst: 30},
		warnings:    rateLimit{perSecond: 0.1, burst: 10},
		streams:     quota{each: 500, total: 2000},
		connections: quota{each: 2500, total: 8000},
		unverified:  quota{each: 8, total: 32},
	}
}

// addressKey treats an IPv6 network as one sender.
func addressKey(addr netip.Addr) string {
	if addr.Is6() {
		return netip.PrefixFrom(addr, 64).Masked().String()
	}
	return addr.String()
}

// rateLimit is a token bucket for each key. Keys beyond maxRateKeys share one.
type rateLimit struct {
	perSecond rate.Limit
	burst     int

	mu      sync.Mutex
	buckets map[string]*rate.Limiter
	swept   time.Time
}

func (l *rateLimit) allow(key string) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.buckets == nil {
		l.buckets = map[string]*rate.Limiter{}
	}
	if time.Since(l.swept) > time.Minute {
		l.swept = time.Now()
		maps.DeleteFunc(l.buckets, func(_ string, b *rate.Limiter) bool { return b.Tokens() >= float64(l.burst) })
	}
	if l.buckets[key] == nil && len(l.buckets) >= maxRateKeys {
		key = ""
	}
	if l.buckets[key] == nil {
		l.buckets[key] = rate.NewLimiter(l.perSecond, l.burst)
	}
	return l.buckets[key].Allow()
}

// quota limits what is open at once, for each key and in total.
type quota struct {
	each, total int

	mu    sync.Mutex
	byKey map[string]int
	open  int
}

// enter reports whether one more is within the quota. Either way the caller must leave.
func (q *quota) enter(key string) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byKey == nil {
		q.byKey = map[string]int{}
	}
	q.byKey[key]++
	q.open++
	return q.byKey[key] <= q.each && q.open <= q.total
}

func (q *quota) leave(key string) {
	q.mu.Lock()
	defer q.mu.Unlock()
	q.open--
	if q.byKey[key]--; q.byKey[key] == 0 {
		delete(q.byKey, key)
	}
}

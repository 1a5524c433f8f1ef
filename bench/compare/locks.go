// The workloads of load.go that take locks, with etcd's Mutex and with its Lock service.
package main

import (
	"context"
	"log"
	"sync/atomic"
	"time"

	"go.etcd.io/etcd/clientv3/concurrency"
	"go.etcd.io/etcd/etcdserver/api/v3lock/v3lockpb"
)

const (
	// How long the queue forms before the turns are counted.
	arrival = 5 * time.Second
	// Long enough for a waiter to join the queue and for the nodes to become idle.
	settling = 20 * time.Millisecond
)

// A recipe waits for the lock, and returns the function that releases it.
type recipe func(ctx context.Context, session *concurrency.Session, name string) (func() error, error)

func byMutex(ctx context.Context, session *concurrency.Session, name string) (func() error, error) {
	lock := concurrency.NewMutex(session, name)
	return func() error { return lock.Unlock(ctx) }, lock.Lock(ctx)
}

func byService(ctx context.Context, session *concurrency.Session, name string) (func() error, error) {
	service := v3lockpb.NewLockClient(session.Client().ActiveConnection())
	held, err := service.Lock(ctx, &v3lockpb.LockRequest{Name: []byte(name), Lease: int64(session.Lease())})
	return func() error {
		_, err := service.Unlock(ctx, &v3lockpb.UnlockRequest{Key: held.Key})
		return err
	}, err
}

// contend lets all contenders arrive at once, and then counts the turns of their lock. A contender whose call fails stops.
func contend(acquire recipe) {
	var turns, holders, failures int64
	name, sessions := unique("/lock/"), newSessions(number(0))
	stopPuts := putMeanwhile()
	for _, session := range sessions {
		go func(session *concurrency.Session) {
			for {
				release, err := acquire(ctx, session, name)
				if err == nil {
					if atomic.AddInt64(&holders, 1) > 1 {
						log.Fatal("two contenders hold the lock")
					}
					atomic.AddInt64(&turns, 1)
					atomic.AddInt64(&holders, -1)
					err = release()
				}
				if err != nil {
					atomic.AddInt64(&failures, 1)
					return
				}
			}
		}(session)
	}
	time.Sleep(arrival)
	stopPuts()
	start()
	before := atomic.LoadInt64(&turns)
	time.Sleep(time.Duration(*seconds * 1e9))
	operations = atomic.LoadInt64(&turns) - before
	result["failures"] = float64(atomic.LoadInt64(&failures))
}

// handOver times the handovers between two clients, and in turn with them a put on the same idle nodes.
func handOver(acquire recipe) {
	name, sessions := unique("/lock/"), newSessions(2)
	release, err := acquire(ctx, sessions[0], name)
	check(err)
	var putMs float64
	start()
	for next := 1; time.Since(startedAt).Seconds() < *seconds; next = 1 - next {
		var nextRelease func() error
		acquired := make(chan time.Time, 1)
		go func() {
			var err error
			nextRelease, err = acquire(ctx, sessions[next], name)
			check(err)
			acquired <- time.Now()
		}()
		time.Sleep(settling)
		sentAt := time.Now()
		put(1-next, "/lone")
		putMs += millisSince(sentAt)
		time.Sleep(settling)
		sentAt = time.Now()
		check(release())
		latencies = append(latencies, (<-acquired).Sub(sentAt).Seconds()*1000)
		operations++
		release = nextRelease
	}
	check(release())
	for _, latency := range latencies {
		result["puts"] += latency / putMs
	}
}

func newSessions(count int) []*concurrency.Session {
	sessions := make([]*concurrency.Session, count)
	each(count, 64, func(i int) {
		session, err := concurrency.NewSession(client(i), concurrency.WithTTL(120))
		check(err)
		sessions[i] = session
	})
	return sessions
}

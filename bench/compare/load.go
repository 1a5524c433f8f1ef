// Runs one workload with etcd's Go client against any server of etcd's API. See rows.ts for the workloads.
//
//	load -endpoints LIST [-ca FILE] [-user NAME] [-seconds N] WORKLOAD [NUMBER...]
//
// Prints the line "start" when the setup is done, and then the result as one line of JSON. A failed call ends the run.
package main

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"encoding/json"
	"flag"
	"fmt"
	"io/ioutil"
	"log"
	"math/rand"
	"net"
	"os"
	"runtime/debug"
	"sort"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"go.etcd.io/etcd/clientv3"
	"go.etcd.io/etcd/etcdserver/api/v3rpc/rpctypes"
)

const (
	clientCount = 8
	userCount   = 64
	smallBytes  = 256
	smallKeys   = 10000
	objects     = "/registry/pods/"
)

var (
	endpointList = flag.String("endpoints", "", "comma-separated host:port")
	caFile       = flag.String("ca", "", "connect with TLS and trust this CA")
	user         = flag.String("user", "", "sign in as this user, whose password is its name")
	seconds      = flag.Float64("seconds", 5, "duration of timed workloads")

	ctx        = context.Background()
	endpoints  []string
	clients    []*clientv3.Client
	noise      string
	startedAt  time.Time
	cpuAtStart float64
	operations int64
	latencies  []float64
	mutex      sync.Mutex
	result     = map[string]float64{}
)

var workloads = map[string]func(){
	"add-users": func() {
		start()
		for _, name := range []string{"root", "bench"} {
			if _, err := client(0).RoleGet(ctx, name); err != nil {
				must(client(0).RoleAdd(ctx, name))
			}
			addUser(client(0), name, name)
		}
		must(client(0).RoleGrantPermission(ctx, "bench", "/", "0", clientv3.PermissionType(clientv3.PermReadWrite)))
		must(client(0).AuthEnable(ctx))
	},
	"put":          puts,
	"get":          gets,
	"put-users":    func() { signInAll(); puts() },
	"get-users":    func() { signInAll(); gets() },
	"put-leader":   func() { useNode(true); puts() },
	"get-leader":   func() { useNode(true); gets() },
	"put-follower": func() { useNode(false); puts() },
	"get-follower": func() { useNode(false); gets() },
	"update": func() {
		prefix, revisions := unique("/registry/nodes/"), make([]int64, number(1))
		closedLoop(number(1), func(i int) { revisions[i] = swap(i, fmt.Sprint(prefix, i), revisions[i], number(0)) })
	},
	"rate": func() {
		start()
		openLoop(number(0), func(i int, due time.Time) {
			put(i, fmt.Sprint("/rate/", i%1000))
			record(due)
		})
	},
	"watched": func() {
		var seen int64
		each(number(0), 64, func(i int) { watch(client(i), fmt.Sprint("/one/", i), &seen) })
		closedLoop(32, func(i int) { put(i, fmt.Sprint("/one/", rand.Intn(number(0)))) })
		await(&seen, operations)
	},
	"fanout": func() {
		each(number(0), 64, func(i int) { watch(client(i), "/fan/", &operations, clientv3.WithPrefix()) })
		start()
		each(number(1), 1, func(i int) { put(i, fmt.Sprint("/fan/", i)) })
		await(&operations, int64(number(0)*number(1)))
	},
	"leases": func() {
		prefix := unique("/leased/")
		var next int64
		closedLoop(number(0), func(i int) { putLeased(client(i), fmt.Sprint(prefix, atomic.AddInt64(&next, 1)), 3600) })
	},
	// Records the time from the end of each lease to the event of its key's deletion.
	"expiry": func() {
		var endsAt sync.Map
		responses := client(0).Watch(ctx, "/expiring/", clientv3.WithPrefix(), clientv3.WithFilterPut(), clientv3.WithCreatedNotify())
		created := <-responses
		check(created.Err())
		start()
		go each(number(0), 64, func(i int) {
			key := fmt.Sprint("/expiring/", i)
			endsAt.Store(key, time.Now().Add(time.Duration(number(1))*time.Second))
			putLeased(client(i), key, int64(number(1)))
		})
		for operations < int64(number(0)) {
			response := <-responses
			check(response.Err())
			for _, event := range response.Events {
				end, _ := endsAt.Load(string(event.Kv.Key))
				record(end.(time.Time))
			}
		}
	},
	"fill": func() {
		const perTxn = 5
		start()
		each((number(0)+perTxn-1)/perTxn, 64, func(i int) {
			var puts []clientv3.Op
			for k := i * perTxn; k < (i+1)*perTxn && k < number(0); k++ {
				key := fmt.Sprintf("%sns-%03d/pod-%08x", objects, k%500, uint32(k)*2654435761)
				puts = append(puts, clientv3.OpPut(key, value(number(1))))
			}
			must(client(i).Txn(ctx).Then(puts...).Commit())
		})
		operations = int64(number(0))
	},
	"list": func() {
		defer putMeanwhile()()
		start()
		end, limit := clientv3.WithRange(clientv3.GetPrefixRangeEnd(objects)), clientv3.WithLimit(int64(number(1)))
		for from, revision, more := objects, int64(0), true; more; {
			page, err := client(0).Get(ctx, from, end, limit, clientv3.WithRev(revision))
			check(err)
			operations += int64(len(page.Kvs))
			if from, more = string(page.Kvs[len(page.Kvs)-1].Key)+"\x00", page.More; revision == 0 {
				revision = page.Header.Revision
			}
		}
		expectObjects(operations)
	},
	"count": func() {
		start()
		each(20, 1, func(int) {
			defer record(time.Now())
			response, err := client(0).Get(ctx, objects, clientv3.WithPrefix(), clientv3.WithCountOnly())
			check(err)
			expectObjects(response.Count)
		})
	},
	"lock":           func() { contend(byService) },
	"mutex":          func() { contend(byMutex) },
	"lock-handover":  func() { handOver(byService) },
	"mutex-handover": func() { handOver(byMutex) },
	// Kills the leader, given by its position and process id, and starts a put every 5 ms until one succeeds.
	"failover": func() {
		survivor := connect(endpoints[(number(0)+1)%len(endpoints)])
		must(survivor.Put(ctx, "/failover", "x"))
		start()
		check(syscall.Kill(number(1), syscall.SIGKILL))
		for ; atomic.LoadInt64(&operations) == 0; time.Sleep(5 * time.Millisecond) {
			go func() {
				if _, err := survivor.Put(ctx, "/failover", "x"); err == nil {
					atomic.StoreInt64(&operations, 1)
				}
			}()
		}
	},
	"mixed": func() {
		var seen int64
		each(1000, 64, func(i int) { watch(client(i), fmt.Sprint("/mixed/", i), &seen) })
		start()
		openLoop(number(0), func(i int, _ time.Time) {
			key := fmt.Sprint("/mixed/", rand.Intn(1000))
			switch {
			case i%100 == 0: // A client disconnects with an open watch and a live lease.
				visitor := connect(endpoints[i%len(endpoints)])
				watch(visitor, "/mixed/", &seen, clientv3.WithPrefix())
				must(visitor.KeepAlive(ctx, putLeased(visitor, fmt.Sprint("/visitor/", i), 5)))
				time.Sleep(time.Second)
				visitor.Close()
			case i%10 == 0:
				key = fmt.Sprint("/swapped/", i)
				swap(i, key, swap(i, key, 0, 4096), 4096)
				must(client(i).Delete(ctx, key))
			case i%2 == 0:
				must(client(i).Get(ctx, key, clientv3.WithPrefix()))
			default:
				put(i, key)
			}
			atomic.AddInt64(&operations, 1)
		})
	},
}

func main() {
	flag.Parse()
	debug.SetGCPercent(1000) // the client shares its cores with the nodes
	endpoints = strings.Split(*endpointList, ",")
	if flag.Arg(0) == "relay" {
		relay(time.Duration(*seconds*1e9), flag.Args()[1:])
	}
	if flag.Arg(0) == "floor" {
		floorNode(flag.Arg(1), flag.Arg(2), flag.Args()[3:])
	}
	time.AfterFunc(time.Duration(*seconds*1e9)+10*time.Minute, func() { log.Fatal("the workload timed out") })
	if flag.Arg(0) == "ready" {
		start()
		each(len(endpoints), len(endpoints), awaitNode)
	} else if flag.Arg(0) == "floor-put" {
		floorPuts(endpoints[0])
	} else {
		random := make([]byte, 4<<20)
		rand.Read(random)
		noise = string(random)
		for i := 0; i < clientCount; i++ {
			clients = append(clients, greet(connect(endpoints...)))
		}
		workloads[flag.Arg(0)]()
	}
	result["ms"], result["operations"] = millisSince(startedAt), float64(atomic.LoadInt64(&operations))
	if result["operations"] > 0 {
		result["clientMicros"] = (cpuMicros() - cpuAtStart) / result["operations"]
	}
	if sort.Float64s(latencies); len(latencies) > 0 {
		result["p50Ms"], result["p99Ms"] = latencies[len(latencies)/2], latencies[len(latencies)*99/100]
		for _, latency := range latencies {
			result["meanMs"] += latency / float64(len(latencies))
		}
	}
	check(json.NewEncoder(os.Stdout).Encode(result))
}

func puts() {
	closedLoop(number(0), func(i int) { put(i, fmt.Sprint("/small/", rand.Intn(smallKeys))) })
}

func gets() {
	each(1000, 64, func(i int) { put(i, fmt.Sprint("/small/", i)) })
	closedLoop(number(0), func(i int) { must(client(i).Get(ctx, fmt.Sprint("/small/", rand.Intn(1000)))) })
}

func addUser(root *clientv3.Client, name, role string) {
	must(root.UserAdd(ctx, name, name))
	must(root.UserGrantRole(ctx, name, role))
}

// signInAll replaces the clients by one for each service user, with its own token and connections. The first
// run adds those users.
func signInAll() {
	root := connectAsRoot(endpoints...)
	defer root.Close()
	if _, err := root.UserGet(ctx, "service-0"); err != nil {
		each(userCount, 2, func(i int) { addUser(root, fmt.Sprint("service-", i), "bench") })
	}
	closeClients()
	clients = make([]*clientv3.Client, userCount)
	each(userCount, 2, func(i int) { clients[i] = greet(connectAs(fmt.Sprint("service-", i), endpoints...)) })
}

// useNode replaces the clients by one that knows only the leader, or only one follower.
func useNode(isLeader bool) {
	root := connectAsRoot(endpoints...)
	defer root.Close()
	for _, endpoint := range endpoints {
		status, err := root.Status(ctx, endpoint)
		if check(err); (status.Leader == status.Header.MemberId) == isLeader {
			closeClients()
			clients = []*clientv3.Client{greet(connect(endpoint))}
			return
		}
	}
	log.Fatal("no node has the requested role")
}

// greet opens the connections of a client to all nodes.
func greet(c *clientv3.Client) *clientv3.Client {
	each(len(endpoints), 1, func(int) { must(c.Get(ctx, "/connected")) })
	return c
}

func closeClients() {
	for _, c := range clients {
		c.Close()
	}
}

// awaitNode returns when a node serves linearizable reads, and notes the node if it is the leader.
func awaitNode(i int) {
	for ; ; time.Sleep(20 * time.Millisecond) {
		probe, err := net.Dial("tcp", endpoints[i]) // gRPC would back off for a second
		if err != nil {
			continue
		}
		probe.Close()
		node := connectAsRoot(endpoints[i])
		short, cancel := context.WithTimeout(ctx, time.Second)
		var status *clientv3.StatusResponse
		if _, err = node.Get(short, "/ready"); err == nil {
			status, err = node.Status(short, endpoints[i])
		}
		cancel()
		node.Close()
		if err == nil {
			mutex.Lock()
			defer mutex.Unlock()
			if status.Leader == status.Header.MemberId {
				result["leader"] = float64(i)
			}
			return
		}
	}
}

func connect(endpoints ...string) *clientv3.Client {
	return connectAs(*user, endpoints...)
}

// connectAsRoot returns a client that may call Status, which etcd 3.6 allows only to root.
func connectAsRoot(endpoints ...string) *clientv3.Client {
	if *user == "" {
		return connect(endpoints...)
	}
	return connectAs("root", endpoints...)
}

func connectAs(name string, endpoints ...string) *clientv3.Client {
	config := clientv3.Config{Endpoints: endpoints, Username: name, Password: name}
	if *caFile != "" {
		pem, err := ioutil.ReadFile(*caFile)
		check(err)
		config.TLS = &tls.Config{RootCAs: x509.NewCertPool()}
		config.TLS.RootCAs.AppendCertsFromPEM(pem)
	}
	connected, err := clientv3.New(config)
	check(err)
	return connected
}

// each calls work for 0 to count-1, from the given number of goroutines.
func each(count, callers int, work func(int)) {
	var next int64
	var all sync.WaitGroup
	for c := 0; c < callers; c++ {
		all.Add(1)
		go func() {
			defer all.Done()
			for i := atomic.AddInt64(&next, 1); i <= int64(count); i = atomic.AddInt64(&next, 1) {
				work(int(i - 1))
			}
		}()
	}
	all.Wait()
}

// closedLoop lets each caller wait for a response before it sends the next request.
func closedLoop(callers int, call func(caller int)) {
	start()
	each(callers, callers, func(caller int) {
		for now := time.Now(); now.Sub(startedAt).Seconds() < *seconds; now = time.Now() {
			call(caller)
			record(now)
		}
	})
}

// openLoop starts calls at Poisson-distributed times, whether or not earlier calls have ended.
func openLoop(perSecond int, call func(i int, due time.Time)) {
	var all sync.WaitGroup
	alarm := newAlarm()
	defer alarm.Close()
	due := time.Now()
	for i := 0; i < int(*seconds*float64(perSecond)); i++ {
		due = due.Add(time.Duration(rand.ExpFloat64() * 1e9 / float64(perSecond)))
		alarm.sleepUntil(due)
		all.Add(1)
		go func(i int, due time.Time) {
			defer all.Done()
			call(i, due)
		}(i, due)
	}
	all.Wait()
}

// putMeanwhile puts every 20 ms on other connections and records the slowest put, until the returned function is called.
func putMeanwhile() func() {
	stop := make(chan bool)
	bystander := greet(connect(endpoints...))
	go func() {
		for {
			sentAt := time.Now()
			if _, err := bystander.Put(ctx, "/bystander", value(smallBytes)); err != rpctypes.ErrTimeout {
				check(err) // a put that times out counts with its time
			}
			if ms := millisSince(sentAt); ms > result["slowestPutMs"] {
				result["slowestPutMs"] = ms
			}
			select {
			case <-stop:
				return
			case <-time.After(20 * time.Millisecond):
			}
		}
	}()
	return func() { stop <- true }
}

// swap writes an object with the transaction that kube-apiserver uses, and returns the new revision.
func swap(i int, key string, revision int64, bytes int) int64 {
	response, err := client(i).Txn(ctx).If(clientv3.Compare(clientv3.ModRevision(key), "=", revision)).
		Then(clientv3.OpPut(key, value(bytes))).Else(clientv3.OpGet(key)).Commit()
	if check(err); !response.Succeeded {
		log.Fatal("an uncontended compare-and-swap failed")
	}
	return response.Header.Revision
}

func putLeased(c *clientv3.Client, key string, ttl int64) clientv3.LeaseID {
	lease, err := c.Grant(ctx, ttl)
	check(err)
	must(c.Put(ctx, key, "up", clientv3.WithLease(lease.ID)))
	return lease.ID
}

func watch(c *clientv3.Client, key string, seen *int64, options ...clientv3.OpOption) {
	responses := c.Watch(ctx, key, append(options, clientv3.WithCreatedNotify())...)
	created := <-responses
	check(created.Err())
	go func() {
		for response := range responses {
			if c.Ctx().Err() == nil {
				check(response.Err())
			}
			atomic.AddInt64(seen, int64(len(response.Events)))
		}
	}()
}

func await(seen *int64, count int64) {
	for atomic.LoadInt64(seen) < count {
		time.Sleep(2 * time.Millisecond)
	}
}

func start() {
	fmt.Println("start")
	startedAt, cpuAtStart = time.Now(), cpuMicros()
}

func record(since time.Time) {
	ms := millisSince(since)
	mutex.Lock()
	defer mutex.Unlock()
	latencies = append(latencies, ms)
	operations++
}

func cpuMicros() float64 {
	var usage syscall.Rusage
	check(syscall.Getrusage(syscall.RUSAGE_SELF, &usage))
	return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1000
}

func expectObjects(found int64) {
	if found != int64(number(0)) {
		log.Fatalf("found %d of %d objects", found, number(0))
	}
}

func number(i int) int {
	n, err := strconv.Atoi(flag.Arg(1 + i))
	check(err)
	return n
}

func value(bytes int) string {
	at := rand.Intn(len(noise) - bytes)
	return noise[at : at+bytes]
}

func check(err error) {
	if err != nil {
		log.Fatal(err)
	}
}

func must(_ interface{}, err error)   { check(err) }
func put(i int, key string)           { must(client(i).Put(ctx, key, value(smallBytes))) }
func client(i int) *clientv3.Client   { return clients[i%len(clients)] }
func unique(prefix string) string     { return fmt.Sprint(prefix, time.Now().UnixNano(), "-") }
func millisSince(t time.Time) float64 { return time.Since(t).Seconds() * 1000 }

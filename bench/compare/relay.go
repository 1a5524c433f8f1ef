// A TCP relay that delays both directions. It needs no privileges, and treats proa and etcd alike.
package main

import (
	"net"
	"strings"
	"time"
)

// relay serves routes of the form LISTEN=TARGET, and never returns.
func relay(delay time.Duration, routes []string) {
	each(len(routes), len(routes), func(i int) {
		route := strings.Split(routes[i], "=")
		listener, err := net.Listen("tcp", route[0])
		check(err)
		for {
			near, err := listener.Accept()
			check(err)
			far, err := net.Dial("tcp", route[1])
			if err != nil {
				near.Close()
				continue
			}
			go copyDelayed(far, near, delay)
			go copyDelayed(near, far, delay)
		}
	})
}

func copyDelayed(to, from net.Conn, delay time.Duration) {
	type chunk struct {
		bytes []byte
		due   time.Time
	}
	chunks := make(chan chunk, 1024)
	go func() {
		defer close(chunks)
		buffer := make([]byte, 256<<10)
		for n, err := from.Read(buffer); err == nil; n, err = from.Read(buffer) {
			chunks <- chunk{append([]byte(nil), buffer[:n]...), time.Now().Add(delay)}
		}
	}()
	alarm := newAlarm()
	defer alarm.Close()
	for next := range chunks {
		alarm.sleepUntil(next.due)
		to.Write(next.bytes) // After a failure, the opposite direction closes the source.
	}
	to.Close()
}

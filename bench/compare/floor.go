// The floor: the least that a replicated, durable put costs. Messages have a fixed size, and every call blocks. Each node
// overwrites one block of a file and syncs it. The leader responds after its own sync and that of one follower.
package main

import (
	"net"
	"os"
	"runtime"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

const (
	messageBytes = 300
	blockBytes   = 4096
	fileBlocks   = 1024
)

// floorNode serves clients one after another, and never returns. A node with followers is the leader.
func floorNode(path, address string, followers []string) {
	runtime.LockOSThread()
	file, err := os.Create(path)
	check(err)
	block, message := make([]byte, blockBytes), make([]byte, messageBytes)
	for i := 0; i < fileBlocks; i++ {
		must(file.Write(block))
	}
	check(file.Sync())
	listener, err := net.Listen("tcp", address)
	check(err)
	peers, acknowledged := make([]unix.PollFd, len(followers)), make([]int, len(followers))
	for i, follower := range followers {
		peers[i] = unix.PollFd{Fd: int32(dialBlocking(follower)), Events: unix.POLLIN}
	}
	for index := 1; ; {
		connection, err := listener.Accept()
		check(err)
		client := blocking(connection)
		for ; receive(client, message); index++ {
			for _, peer := range peers {
				must(syscall.Write(int(peer.Fd), message))
			}
			must(file.WriteAt(block, int64(index%fileBlocks*blockBytes)))
			check(syscall.Fdatasync(int(file.Fd())))
			for isCommitted := len(peers) == 0; !isCommitted; {
				if _, err := unix.Poll(peers, -1); err != nil {
					continue // interrupted
				}
				for i, peer := range peers {
					if peer.Revents != 0 && receive(int(peer.Fd), message) {
						acknowledged[i]++
						isCommitted = isCommitted || acknowledged[i] == index
					}
				}
			}
			must(syscall.Write(client, message))
		}
		syscall.Close(client)
	}
}

// floorPuts sends one put after another to a leader.
func floorPuts(address string) {
	runtime.LockOSThread()
	leader, message := dialBlocking(address), make([]byte, messageBytes)
	start()
	for now := time.Now(); now.Sub(startedAt).Seconds() < *seconds; now = time.Now() {
		must(syscall.Write(leader, message))
		if !receive(leader, message) {
			check(syscall.ECONNRESET)
		}
		record(now)
	}
}

func dialBlocking(address string) int {
	for ; ; time.Sleep(20 * time.Millisecond) {
		if connection, err := net.Dial("tcp", address); err == nil {
			return blocking(connection)
		}
	}
}

// blocking takes a connection away from Go's scheduler.
func blocking(connection net.Conn) (socket int) {
	raw, err := connection.(*net.TCPConn).SyscallConn()
	check(err)
	check(raw.Control(func(fd uintptr) { socket, err = syscall.Dup(int(fd)) }))
	check(err)
	connection.Close()
	check(syscall.SetNonblock(socket, false))
	return socket
}

// receive returns false if the peer has closed the connection.
func receive(socket int, message []byte) bool {
	for filled := 0; filled < len(message); {
		n, err := syscall.Read(socket, message[filled:])
		if n <= 0 && err != syscall.EINTR {
			return false
		} else if n > 0 {
			filled += n
		}
	}
	return true
}

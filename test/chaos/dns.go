package main

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"time"

	"golang.org/x/net/dns/dnsmessage"
)

const domain = ".chaos.test"

// A nameServer resolves mN.chaos.test for the whole sandbox.
type nameServer struct {
	socket *net.UDPConn
	delays sync.Map // address of a client: time.Duration
}

func startNameServer() (*nameServer, error) {
	socket, err := net.ListenUDP("udp4", &net.UDPAddr{IP: net.ParseIP(clientAddress), Port: 53})
	if err != nil {
		return nil, err
	}
	s := &nameServer{socket: socket}
	go s.serve()
	return s, errors.Join(os.RemoveAll("/etc/resolv.conf"), // it may be a link to a file of the host
		os.WriteFile("/etc/resolv.conf", []byte("nameserver "+clientAddress+"\n"), 0o644))
}

func (s *nameServer) serve() {
	for packet := make([]byte, 1500); ; {
		n, client, err := s.socket.ReadFromUDP(packet)
		if err != nil {
			fatal(exitFail, err)
		}
		var query dnsmessage.Message
		if query.Unpack(packet[:n]) == nil && len(query.Questions) == 1 {
			response, _ := resolve(query.ID, query.Questions[0]).Pack()
			delay, _ := s.delays.LoadOrStore(client.IP.String(), time.Duration(0))
			time.AfterFunc(delay.(time.Duration), func() { s.socket.WriteToUDP(response, client) })
		}
	}
}

func resolve(id uint16, q dnsmessage.Question) *dnsmessage.Message {
	response := &dnsmessage.Message{Questions: []dnsmessage.Question{q},
		Header: dnsmessage.Header{ID: id, Response: true, Authoritative: true, RecursionAvailable: true}}
	number := strings.TrimPrefix(strings.TrimSuffix(q.Name.String(), domain+"."), "m")
	if address, err := netip.ParseAddr(subnet + number); err != nil {
		response.RCode = dnsmessage.RCodeNameError
	} else if q.Type == dnsmessage.TypeA {
		response.Answers = []dnsmessage.Resource{{Header: dnsmessage.ResourceHeader{Name: q.Name, Class: q.Class},
			Body: &dnsmessage.AResource{A: address.As4()}}}
	}
	return response
}

/** `npm test` leaves these to `npm run test:long`: the tests of the executable, and files that take many seconds. */
export const longTests = `
  long/ e2e/ conformance/pairwise fuzz/ deploy/alerts readme examples raft_examples tidy sim/seeds sim/command cli/process
  cli/formats raft/random raft_app/recovery raft_app/replica raft_app/simulate store/store_model store/range_cursor store/images/image
  storage/sqlite transport/tcp transport/datagram transport/hostile_datagrams net/tls/members protocols/rest/openapi
  protocols/etcd/whole_request protocols/etcd/session protocols/etcd/watch store/groups/process wire/frame_reader
  client/exactly_once`
  .trim()
  .split(/\s+/)
  .map((name) => (name.endsWith("/") ? `test/${name}` : `test/${name}_test.ts`));

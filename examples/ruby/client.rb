# frozen_string_literal: true

require 'doozer/v1/doozer_services_pb'

module Doozer
  # The request failed, and nothing was done. code is a symbol such as :REV_MISMATCH.
  class Refused < StandardError
    attr_reader :code

    def initialize(error)
      super(error.message)
      @code = error.code
    end
  end

  # No node could serve the request in time. Nothing was done.
  class Unavailable < StandardError; end

  # The write may have been applied, or may still be.
  class OutcomeUnknown < StandardError; end

  # A client that follows docs/protocol.md. Threads may share it.
  class Client
    TIMEOUT = 10 # seconds for a request, with all its attempts
    ATTEMPT = 2 # seconds until the next node gets a chance
    PAUSE = 0.1 # seconds between two attempts
    TEMPORARY = %i[OVERLOADED NO_QUORUM STOPPING QUARANTINED].freeze
    REMEMBERED = %i[REV_MISMATCH NOENT ISDIR NOTDIR].freeze # a retry repeats these

    # The condition that a file has not changed since rev. Rev 0 requires that it is missing.
    def self.if_rev(rev) = rev.zero? ? { kind: :MISSING } : { kind: :UNCHANGED, rev: }

    # addrs are the nodes, as host:port. key is the path of a key file.
    def initialize(addrs, key: nil)
      args = {
        'grpc.max_receive_message_length' => 16 << 20,
        'grpc.max_reconnect_backoff_ms' => 1000,
        # Pings end a watch at a node that hangs.
        'grpc.keepalive_time_ms' => 6000,
        'grpc.keepalive_timeout_ms' => 3000,
        'grpc.http2.max_pings_without_data' => 0
      }
      credentials = :this_channel_is_insecure
      if key
        pem = File.read(key)
        credentials = GRPC::Core::ChannelCredentials.new(pem, pem, pem)
        args['grpc.ssl_target_name_override'] = 'doozer'
      end
      @stubs = addrs.map { |addr| V1::Doozer::Stub.new(addr, credentials, channel_args: args) }
      @stub = @stubs.first
      @writing = Mutex.new # one write at a time, so ack is always seq
      @client = nil # guarded by @writing, like @seq
      @seq = 0
    end

    # Returns the file, with its value and rev, or nil.
    def get(path)
      call(:get, V1::GetRequest.new(path:)).file
    rescue Refused => e
      raise unless e.code == :NOENT
    end

    # Writes a file, and returns its new rev.
    def set(path, value, if_rev: nil)
      write(:set, V1::SetRequest.new(path:, value: value.b, if: if_rev && Client.if_rev(if_rev)))
    end

    # Writes all changes at one rev, and returns it. if_revs has a rev for each path, and changes
    # has a value, or nil to delete the file.
    def txn(if_revs, changes)
      ops = changes.map { |path, value| value ? { path:, value: value.b } : { path:, del: true } }
      write(:txn, V1::TxnRequest.new(conditions: conditions(if_revs), ops:))
    end

    # Waits until no file that matches glob is older than the rev before. Returns nil then, or the
    # newest such file after wait seconds.
    def await(glob, before, if_revs, wait)
      request = V1::AwaitRequest.new(glob:, before:, conditions: conditions(if_revs),
                                     wait_ms: (wait * 1000).round)
      call(:await, request, wait:).newest
    end

    # Yields the files that match glob, as a hash from paths to values: now, and after each change.
    def watch(glob)
      files = {}
      rev = nil # up to which files has all changes; nil until the snapshot is complete
      loop do
        stub = @stub
        files = {} unless rev
        start = rev ? { from: rev + 1 } : { snapshot: true }
        stub.watch(V1::WatchRequest.new(glob:, **start)).each do |message|
          case message.kind
          when :RESYNC
            files = {}
            rev = nil
          when :PROGRESS
            rev &&= [rev, message.rev].max
          when :SNAPSHOT
            apply(message.events, files)
          when :SNAPSHOT_END, :EVENTS
            apply(message.events, files)
            rev = message.rev
            yield files.dup
          end
        end
      rescue GRPC::BadStatus => e
        error = error_of(e)
        raise Refused, error if error && !TEMPORARY.include?(error.code)

        leave(stub, error)
      end
    end

    private

    def conditions(if_revs) = if_revs.map { |path, rev| { path:, if: Client.if_rev(rev) } }

    def apply(events, files)
      events.each { |e| e.kind == :DEL ? files.delete(e.path) : files[e.path] = e.value }
    end

    # Sends a write with an id, so that it is applied at most once.
    def write(rpc, request)
      @writing.synchronize do
        @client ||= call(:register, V1::RegisterRequest.new).client
        @seq += 1
        request.id = V1::WriteId.new(client: @client, seq: @seq, ack: @seq)
        call(rpc, request, writes: true).rev
      rescue Refused => e
        raise unless e.code == :CLIENT_EXPIRED

        @client = nil
        @seq = 0
        retry
      end
    end

    # Repeats a request on one node after the other, until it has a result.
    def call(rpc, request, wait: 0, writes: false)
      maybe = false # an attempt may have been applied
      deadline = Process.clock_gettime(Process::CLOCK_MONOTONIC) + wait + TIMEOUT
      while Process.clock_gettime(Process::CLOCK_MONOTONIC) < deadline
        stub = @stub
        begin
          return stub.public_send(rpc, request, deadline: Time.now + wait + ATTEMPT)
        rescue GRPC::BadStatus => e
          error = error_of(e)
          if error.nil? || %i[UNKNOWN_OUTCOME INTERNAL].include?(error.code)
            maybe = writes
          elsif !TEMPORARY.include?(error.code)
            raise OutcomeUnknown, error.message if maybe && !REMEMBERED.include?(error.code)

            raise Refused, error
          end
          leave(stub, error)
        end
      end
      raise maybe ? OutcomeUnknown : Unavailable, "#{rpc}: no result after #{TIMEOUT} s"
    end

    # Moves to the node after stub, and pauses.
    def leave(stub, error)
      @stub = @stubs[(@stubs.index(stub) + 1) % @stubs.size]
      sleep [PAUSE, (error&.retry_ms || 0) / 1000.0].max
    end

    # Returns the doozer.v1.Error in the details of a gRPC error, or nil.
    def error_of(status)
      details = status.to_rpc_status&.details || []
      detail = details.find { |d| d.type_url.end_with?('/doozer.v1.Error') }
      detail && V1::Error.decode(detail.value)
    end
  end
end

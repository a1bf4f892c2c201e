# frozen_string_literal: true

require 'json'
require 'securerandom'
require_relative 'client'

module Doozer
  # Another client may hold the lock by now.
  class LockLost < StandardError; end

  # A mutex that is shared with `doozer lock` and all other clients. The steps are those of "Locks"
  # in client/session/FORMAT.md. Each lock has its own session.
  class Lock
    CONF = { 'v' => 1, 'mode' => 'mutex', 'limit' => 1 }.freeze
    EXISTS = 2**62 # as the rev of a condition
    BAD_NAME = %r{[*?\[\]{}\\]|/(e|conf|val)(/|\z)}
    TTLS = (1..3600) # seconds
    # Unlike the monotonic clock of Linux, this one continues while the machine is suspended.
    CLOCK = defined?(Process::CLOCK_BOOTTIME) ? Process::CLOCK_BOOTTIME : Process::CLOCK_MONOTONIC

    # Waits for the lock, yields it, and releases it. If the program dies, the lock is free after
    # ttl seconds. Nothing interrupts the block, so it must ask held? or write with set.
    def self.hold(client, name, ttl: 15)
      raise ArgumentError, "ttl must be in #{TTLS} seconds" unless TTLS.cover?(ttl)
      raise ArgumentError, "bad name of a lock: #{name}" if name.match?(BAD_NAME)

      loop do
        lock = new(client, name, ttl)
        begin
          return yield lock if lock.acquire
        ensure
          lock.release
        end
      end
    end

    # The fencing token. Each later holder has a larger one.
    attr_reader :token

    def initialize(client, name, ttl)
      id = SecureRandom.hex(16) # other clients never expire an id of another length
      @client = client
      @ttl = ttl
      @dir = "/lock/#{name}"
      @conf = "#{@dir}/conf"
      @session = "/session/#{id}"
      @entry = "#{@dir}/e/#{id}-1"
      @beat = 0
      @mutex = Mutex.new # guards @released, and is held during a heartbeat
      @wake = ConditionVariable.new
      @released = false
    end

    # Reports whether the program may still work under the lock. Once false, it stays so.
    def held? = now < @deadline

    # Writes a file only if no other client has taken over the lock.
    def set(path, value)
      @client.txn({ @entry => @token }, { path => value })
    rescue Refused => e
      raise e.code == :REV_MISMATCH ? LockLost.new("#{@dir} was lost") : e
    end

    # Returns true with the lock, or false if the place in the queue was lost first.
    def acquire
      enter
      @heart = Thread.new { beat_until_released }
      own = { @entry => @token, @session => EXISTS }
      wait = 0
      while held? && (ahead = @client.await("#{@dir}/e/*", @token, own, wait))
        wait = remove_if_dead(ahead)
      end
      held?
    rescue Refused => e
      raise unless e.code == :REV_MISMATCH

      false
    end

    def release
      return unless @heart

      @mutex.synchronize do
        @released = true
        @wake.signal
      end
      @heart.join
      delete(@entry, @token)
      delete(@session, @session_rev)
      delete(@conf, EXISTS, "#{@dir}/e" => 0)
    end

    private

    def now = Process.clock_gettime(CLOCK)

    # Returns until when the owner may work, if a heartbeat that it sends now is acknowledged.
    def next_deadline = now + @ttl - [@ttl / 10.0, 0.25].max

    def session_record
      @beat += 1
      JSON.generate(v: 1, ttl_ms: (@ttl * 1000).round, beat: @beat, mark: SecureRandom.hex(8),
                    who: "ruby #{Process.pid}")
    end

    # Creates the session and the entry.
    def enter
      conf = @client.get(@conf)
      if conf && JSON.parse(conf.value) != CONF
        raise ArgumentError, "#{@dir} is not a mutex: #{conf.value}"
      end

      files = { @session => session_record,
                @entry => JSON.generate(v: 1, nonce: SecureRandom.hex(16)) }
      files[@conf] = JSON.generate(CONF) unless conf
      @deadline = next_deadline
      @token = @client.txn({ @session => 0, @entry => 0, @conf => conf&.rev || 0 }, files)
      @session_rev = @token
    end

    def beat_until_released
      @mutex.synchronize do
        while held? && !@released # heartbeats would keep a lost lock in its queue
          @wake.wait(@mutex, @ttl / 3.0)
          beat unless @released
        end
      end
    rescue Refused, Unavailable, OutcomeUnknown
      @deadline = 0
    end

    def beat
      deadline = next_deadline
      @session_rev = @client.set(@session, session_record, if_rev: @session_rev)
      @deadline = deadline if held?
    end

    # Takes one step to remove the entry ahead if its owner is dead. Returns the seconds until the
    # next step.
    def remove_if_dead(entry)
      id = entry.path[%r{/(\h{32})-[^/]*\z}, 1]
      return 1 unless id # it was made by hand

      session = @client.get("/session/#{id}")
      unless session
        delete(entry.path, entry.rev, "/session/#{id}" => 0)
        return 0
      end
      ttl_ms = JSON.parse(session.value).fetch('ttl_ms')
      return 1 if ttl_ms.zero? # it is kept

      ttl = (ttl_ms / 1000.0).clamp(TTLS)
      delete(session.path, session.rev) if silence(session, ttl) >= (ttl * 1.02) + 0.05
      [ttl / 6, 10].min
    end

    # Returns the seconds for which a session that was just read is known to have had no heartbeat.
    def silence(session, ttl)
      read = now
      @silent_since = read if @seen != [session.path, session.rev] || read - @last_read > ttl / 2
      @seen = [session.path, session.rev]
      @last_read = read
      read - @silent_since
    end

    # Deletes a file, unless a condition fails or the access rules still protect it.
    def delete(path, rev, if_revs = {})
      @client.txn(if_revs.merge(path => rev), { path => nil })
    rescue Refused => e
      raise unless %i[REV_MISMATCH ISDIR DENIED].include?(e.code)
    end
  end
end

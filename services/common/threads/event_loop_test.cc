#include "services/common/threads/event_loop.h"

#include <sys/epoll.h>
#include <sys/socket.h>

#include <atomic>
#include <functional>
#include <memory>
#include <thread>
#include <vector>

#include "absl/synchronization/notification.h"
#include <gmock/gmock.h>
#include <gtest/gtest.h>

namespace fulmar::common {
namespace {

class EventLoopHelpTest : public ::testing::Test {
 protected:
  EventLoopHelpTest() { loop_.Start(); }

  static void Drain(Executor& executor) {
    absl::Notification done;
    executor.Post([&done] { done.Notify(); });
    done.WaitForNotification();
  }
  std::thread::id ThreadOf(Executor& executor) {
    std::thread::id thread;
    absl::Notification done;
    executor.Post([&] {
      thread = std::this_thread::get_id();
      done.Notify();
    });
    done.WaitForNotification();
    return thread;
  }

  EventLoop loop_{"loop"};
  ThreadExecutor helped_{"helped"};
};

TEST_F(EventLoopHelpTest, WhatItPostsToTheHelpedExecutorComesBackWithoutAnotherThread) {
  const std::thread::id loop_thread = ThreadOf(loop_);
  loop_.HelpWith(helped_);
  bool all_here = false;

  while (!all_here) {  // a helped executor that is still awake runs its tasks itself
    Drain(helped_);
    absl::Notification answered;
    loop_.Post([&] {
      all_here = true;
      helped_.Post([&] {
        EXPECT_TRUE(helped_.IsCurrent());
        EXPECT_FALSE(loop_.IsCurrent());
        all_here = all_here && std::this_thread::get_id() == loop_thread;
        loop_.Post([&] {
          EXPECT_TRUE(loop_.IsCurrent());
          answered.Notify();
        });
      });
    });
    answered.WaitForNotification();
  }

  loop_.StopHelping();
}

TEST_F(EventLoopHelpTest, OthersWakeItForTheHelpedExecutorWhenBothSleep) {
  const std::thread::id loop_thread = ThreadOf(loop_);
  loop_.HelpWith(helped_);

  while (ThreadOf(helped_) != loop_thread) {
  }

  loop_.StopHelping();
  EXPECT_NE(ThreadOf(helped_), loop_thread);
}

TEST_F(EventLoopHelpTest, OthersDoNotWaitForItWhileItIsAtWork) {
  loop_.HelpWith(helped_);
  absl::Notification begun, go_on;
  loop_.Post([&] {
    begun.Notify();
    go_on.WaitForNotification();
  });
  begun.WaitForNotification();

  Drain(helped_);

  go_on.Notify();
  loop_.StopHelping();
}

// The mode of use: requests come in on the loop, commands go to the helped executor, a third thread does blocking work and posts
// back, answers go out on the loop. Whatever sleeps when, every request is answered.
TEST_F(EventLoopHelpTest, EveryRequestIsAnsweredWhoeverSleepsWhen) {
  ThreadExecutor writer("writer");
  constexpr int kPosters = 3;
  constexpr int kRequests = 2000;
  int64_t commands = 0, answers = 0;  // no atomics: the thread sanitizer would see two runners
  const auto request = [&](std::function<void()> done) {
    loop_.Post([&, done = std::move(done)] {
      helped_.Post([&, done] {
        ++commands;
        const Executor::TimerId timer = helped_.After(absl::Milliseconds(1), [] {});
        writer.Post([&, done, timer] {
          helped_.Post([&, done, timer] {
            helped_.Cancel(timer);
            loop_.Post([&, done] {
              ++answers;
              done();
            });
          });
        });
      });
    });
  };
  std::atomic<bool> stop{false};
  std::thread comes_and_goes([&] {
    while (!stop) {
      loop_.HelpWith(helped_);
      Drain(helped_);
      loop_.StopHelping();
      Drain(helped_);
    }
  });

  std::vector<std::thread> posters;
  for (int p = 0; p < kPosters; ++p)
    posters.emplace_back([&] {
      for (int i = 0; i < kRequests; ++i) {
        absl::Notification answered;
        request([&answered] { answered.Notify(); });
        answered.WaitForNotification();
      }
    });
  for (std::thread& poster : posters) poster.join();
  stop = true;
  comes_and_goes.join();

  EXPECT_EQ(commands, kPosters * kRequests);
  EXPECT_EQ(answers, kPosters * kRequests);
  writer.Stop();
}

TEST_F(EventLoopHelpTest, OfSeveralHelpersTheOneThatPostsRunsTheTask) {
  EventLoop other("other");
  other.Start();
  const std::thread::id other_thread = ThreadOf(other);
  other.HelpWith(helped_);
  loop_.HelpWith(helped_);

  for (std::thread::id runner; runner != other_thread;) {  // a thread that is still awake may come first
    absl::Notification ran;
    other.Post([&] {
      helped_.Post([&] {
        runner = std::this_thread::get_id();
        ran.Notify();
      });
    });
    ran.WaitForNotification();
  }

  loop_.StopHelping();
}

// The third loop does not help, and no timer would rescue a task that was forgotten.
TEST_F(EventLoopHelpTest, SeveralHelpersRunEveryTaskAloneAndInOrder) {
  constexpr int kRequests = 2000;
  EventLoop second("second"), third("third");
  second.Start();
  third.Start();
  std::atomic<int> runners = 0;
  int commands = 0;  // no atomic: the thread sanitizer would see two runners
  const auto request = [&](EventLoop* loop) {
    for (int i = 0, next = 0; i < kRequests; ++i) {
      absl::Notification answered;
      loop->Post([&] {
        helped_.Post([&] { ++next; });
        helped_.Post([&] {
          EXPECT_EQ(runners.fetch_add(1, std::memory_order_relaxed), 0);
          EXPECT_EQ(next, i + 1);
          ++commands;
          runners.fetch_sub(1, std::memory_order_relaxed);
          loop->Post([&] { answered.Notify(); });
        });
      });
      answered.WaitForNotification();
    }
  };
  second.HelpWith(helped_);
  loop_.HelpWith(helped_);

  std::thread others[] = {std::thread(request, &second), std::thread(request, &third)};
  request(&loop_);
  loop_.StopHelping();  // the others may still be at work
  second.StopHelping();
  for (std::thread& other : others) other.join();

  EXPECT_EQ(commands, 3 * kRequests);
  helped_.Stop();  // before the loops to which it posts
}

TEST_F(EventLoopHelpTest, StopLeavesNothingOfWhatItHadPromised) {
  for (int round = 0; round < 100; ++round) {
    EventLoop loop("brief");
    loop.Start();
    loop.HelpWith(helped_);
    std::atomic<int> ran{0};
    std::thread poster([&] {
      for (int i = 0; i < 20; ++i) helped_.Post([&ran] { ++ran; });
    });
    loop.Post([&] { helped_.Post([&ran] { ++ran; }); });

    loop.Stop();
    poster.join();
    Drain(helped_);

    EXPECT_EQ(ran, 21);
  }
}

TEST_F(EventLoopHelpTest, TasksThatPostThemselvesDoNotKeepTimersAndEventsWaiting) {
  std::atomic<bool> stop{false};
  std::function<void()> again = [&] {
    if (!stop) loop_.Post([&] { again(); });
  };
  loop_.Post([&] { again(); });
  absl::Notification fired;
  loop_.After(absl::Milliseconds(1), [&fired] { fired.Notify(); });

  fired.WaitForNotification();

  stop = true;
  loop_.Stop();
}

// What the end of a round makes the helped executor do is not left lying there.
TEST_F(EventLoopHelpTest, TheEndOfARoundMayGiveTheHelpedExecutorSomethingToDo) {
  EventLoop loop("other");
  absl::Notification helped;
  loop.Start();
  loop.HelpWith(helped_);

  loop.Post([&] {
    loop.AtEndOfRound([&] { helped_.Post([&helped] { helped.Notify(); }); });
  });
  helped.WaitForNotification();

  loop.Stop();
}

TEST(EventLoopTest, ATaskCanEndTheRoundBeforeTheNextTask) {
  EventLoop loop("loop");
  std::vector<int> order;
  for (const int task : {1, 2, 3}) {
    loop.Post([&, task] {
      loop.AtEndOfRound([&, task] { order.push_back(-task); });
      if (task == 1) loop.EndRoundSoon();
      order.push_back(task);
    });
  }

  loop.Stop();

  EXPECT_THAT(order, ::testing::ElementsAre(1, -1, 2, 3, -2, -3));
}

TEST(EventLoopTest, RunsTasksInOrderAndTimersInTime) {
  EventLoop loop("loop");
  std::vector<int> order;
  absl::Notification done;
  loop.Post([&] { order.push_back(1); });  // before the thread runs
  loop.Start();
  loop.After(absl::Milliseconds(60), [&] {
    order.push_back(5);
    done.Notify();
  });
  loop.After(absl::Milliseconds(30), [&] { order.push_back(4); });
  loop.Post([&] {
    EXPECT_TRUE(loop.IsCurrent());
    order.push_back(2);
    const Executor::TimerId cancelled = loop.After(absl::Milliseconds(10), [&] { order.push_back(-1); });
    loop.Post([&, cancelled] {
      loop.Cancel(cancelled);
      order.push_back(3);
    });
  });

  done.WaitForNotification();

  EXPECT_FALSE(loop.IsCurrent());
  EXPECT_THAT(order, ::testing::ElementsAre(1, 2, 3, 4, 5));
}

TEST(EventLoopTest, TheEndOfARoundComesOnceForAllTasksAndNeverKeepsTheSocketsWaiting) {
  EventLoop loop("loop");
  std::vector<int> order;
  bool stop = false;
  std::function<void()> again = [&] {
    if (!stop) loop.AtEndOfRound([&] { again(); });
  };
  absl::Notification fired;
  loop.Post([&] {
    loop.AtEndOfRound([&] { order.push_back(3); });
    order.push_back(1);
  });
  loop.Post([&] {
    order.push_back(2);
    again();
    loop.After(absl::Milliseconds(1), [&] {
      stop = true;
      fired.Notify();
    });
  });
  loop.Start();

  fired.WaitForNotification();
  loop.Stop();

  EXPECT_THAT(order, ::testing::ElementsAre(1, 2, 3));
}

TEST(EventLoopTest, PostsFromManyThreadsAllRun) {
  EventLoop loop("loop");
  loop.Start();
  int count = 0;  // of the loop's thread only
  {
    std::vector<std::thread> threads;
    for (int t = 0; t < 4; ++t) {
      threads.emplace_back([&] {
        for (int i = 0; i < 5000; ++i) loop.Post([&] { ++count; });
      });
    }
    for (std::thread& thread : threads) thread.join();
  }

  loop.Stop();  // runs what was posted

  EXPECT_EQ(count, 20'000);
}

// Says back what it hears, until there is nothing more.
class Echo final : public Watcher {
 public:
  Echo(EventLoop& loop, int fd, absl::Notification& gone) : loop_(loop), fd_(fd), gone_(gone) {}
  ~Echo() override { gone_.Notify(); }
  void OnReady(uint32_t) override {
    char byte = 0;
    if (recv(fd_.get(), &byte, 1, 0) == 1) return static_cast<void>(send(fd_.get(), &byte, 1, 0));
    fd_.Close();
    loop_.Retire(std::unique_ptr<Watcher>(this));
  }

 private:
  EventLoop& loop_;
  Fd fd_;
  absl::Notification& gone_;
};

TEST(EventLoopTest, AWatcherHearsOfItsDescriptorUntilItRetires) {
  int pair[2];
  ASSERT_EQ(socketpair(AF_UNIX, SOCK_STREAM, 0, pair), 0);
  Fd ours(pair[0]);
  EventLoop loop("loop");
  loop.Start();
  absl::Notification gone;
  auto* const echo = new Echo(loop, pair[1], gone);
  loop.Post([&] { EXPECT_TRUE(loop.Watch(pair[1], EPOLLIN, *echo)); });

  for (const char sent : {'a', 'b'}) {
    char heard = 0;
    ASSERT_EQ(send(ours.get(), &sent, 1, 0), 1);
    ASSERT_EQ(recv(ours.get(), &heard, 1, 0), 1);
    EXPECT_EQ(heard, sent);
  }
  ours.Close();

  gone.WaitForNotification();
}

}  // namespace
}  // namespace fulmar::common

// Assigns no number twice, but a failure can leave gaps in the sequence.
import { connect, KvraftError } from 'kvraft/client';

const db = await connect({ servers: 'localhost:8000' });

const nextNumber = async () => {
  for (;;) {
    try {
      return (await db.increment('orders/last')).value;
    } catch (error) {
      if (!(error instanceof KvraftError) || error.outcome !== 'unknown') throw error;
      // The increment may have been applied. Request another number.
    }
  }
};

const numbers = await Promise.all(Array.from({ length: 10 }, nextNumber));
console.log(new Set(numbers).size, 'different numbers'); // → 10 different numbers
await db.close();
